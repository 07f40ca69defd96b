package upstream;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import org.apache.kafka.common.config.types.Password;

/** Turns the settings that Kafka's harness made for a node into kserver's. README.md lists the changes; keep it in step. */
public final class NodeSettings {
    /** The options of Kafka's format step as settings, by metadata directory. */
    private static final Map<String, Map<String, String>> FORMAT_OPTIONS = new ConcurrentHashMap<>();

    private final Node node;
    private final Map<String, String> settings = new TreeMap<>();

    private NodeSettings(Node node) {
        this.node = node;
    }

    /** Called by the patched Formatter. kserver has no format step, so its options become settings. */
    public static void formatted(Optional<String> metadataDirectory, List<String> scramUsers, Optional<?> initialControllers) {
        Map<String, String> options = new HashMap<>();
        if (!scramUsers.isEmpty()) {
            options.put("cluster.initial.scram.users", String.join(",", scramUsers));
        }
        initialControllers.ifPresent(voters -> options.put("cluster.initial.controllers", voters.toString()));
        metadataDirectory.ifPresent(directory -> FORMAT_OPTIONS.put(directory, options));
    }

    /** Returns the settings for the next start of a node. This also assigns its ports, and starts its relays. */
    static Map<String, String> of(Node node) throws Exception {
        NodeSettings builder = new NodeSettings(node);
        builder.copyFromHarness();
        builder.behaveLikeKafka();
        builder.enableMetrics();
        builder.copyLoginFiles();
        builder.replaceRemoteStorage();
        String principalBuilder = builder.removePrincipalBuilder();
        builder.replaceTestAuthorizer(principalBuilder);
        Listeners.configure(node, builder.settings, principalBuilder);
        builder.configureQuorum();
        return builder.settings;
    }

    private void copyFromHarness() {
        settings.putAll(FORMAT_OPTIONS.getOrDefault(node.config.metadataLogDir(), Map.of()));
        node.config.originals().forEach((key, value) -> {
            if (value != null) {
                settings.put(key, text(value));
            }
        });
        settings.keySet().removeIf(key -> key.startsWith("unstable."));
        settings.put("cluster.id", node.shared.clusterId());
        if (!settings.containsKey("log.dirs") && !settings.containsKey("log.dir")) {
            settings.put("log.dirs", node.config.metadataLogDir());
        }
    }

    /** The tests count on Kafka's defaults, and on replicas and ISRs that change only when they expect it. */
    private void behaveLikeKafka() {
        settings.putIfAbsent("broker.session.timeout.ms", "9000");
        settings.putIfAbsent("leader.imbalance.check.interval.seconds", "300");
        settings.putIfAbsent("default.replication.factor", "1");
        settings.putIfAbsent("min.insync.replicas", "1");
        settings.put("balancer.enable", "false");
        settings.put("replica.slow.exclusion.enable", "false");
    }

    private void enableMetrics() {
        settings.put("metrics.listeners", "http://127.0.0.1:" + node.process.newMetricsPort());
        settings.put("metrics.partitions", "true");
    }

    /** These system properties are JVM-wide, so they belong to the lane that holds the lock. */
    private void copyLoginFiles() {
        if (!node.lane.holds("jaas")) {
            return;
        }
        for (String key : List.of("java.security.auth.login.config", "java.security.krb5.conf")) {
            if (new File(System.getProperty(key, "")).isFile()) {
                settings.put(key, System.getProperty(key));
            }
        }
    }

    /** A directory replaces the Java plug-ins of tiered storage. */
    private void replaceRemoteStorage() throws IOException {
        boolean hadPlugins = settings.keySet().removeIf(key -> key.matches("remote.log.(storage|metadata).manager.*|r(sm|lmm).config.*"));
        if (hadPlugins && "true".equals(settings.get("remote.log.storage.system.enable"))) {
            Path store = Path.of(System.getProperty("java.io.tmpdir"), "store" + node.shared.clusterId());
            settings.put("remote.log.storage.url", "file://" + Files.createDirectories(store));
            settings.put("log.remote.storage.enable", "false"); // Kafka backs up nothing by default
        }
    }

    /** Returns the class of the node's principal builder, or null. */
    private String removePrincipalBuilder() {
        String principalBuilder = settings.get("principal.builder.class");
        if (settings.keySet().removeIf(key -> key.endsWith("principal.builder.class"))) {
            node.lane.notes.add(Notes.Kind.SETUP, "no principal builder");
        }
        return principalBuilder;
    }

    /** The authorizer of the SCRAM tests allows everyone but the principal of their "Unauthorized" builder. */
    private void replaceTestAuthorizer(String principalBuilder) {
        if (settings.getOrDefault("authorizer.class.name", "").endsWith("$TestStandardAuthorizer")) {
            boolean unauthorized = principalBuilder != null && principalBuilder.endsWith("Unauthorized");
            settings.put("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
            settings.put("allow.everyone.if.no.acl.found", Boolean.toString(!unauthorized));
        }
    }

    private void configureQuorum() throws Exception {
        if (node.controller != null) {
            // The harness derives the voters from this port, so it must be known before voters() is called.
            node.controller.socketServerFirstBoundPortFuture().complete(node.controllerPort());
            var version = node.controller.bootstrapMetadata().metadataVersion();
            if (version.isProduction()) {
                settings.put("cluster.initial.release.version", version.shortVersion());
            }
            if (!settings.containsKey("controller.quorum.voters")) {
                settings.putIfAbsent("cluster.initial.controllers", "none");
            }
        }
        List<String> voters = node.voters().entrySet().stream()
            .map(voter -> voter.getKey() + "@localhost:" + voter.getValue().getPort())
            .toList();
        if (!voters.isEmpty()) {
            settings.remove("controller.quorum.bootstrap.servers");
            settings.put("controller.quorum.voters", String.join(",", voters));
        }
    }

    private static String text(Object value) {
        if (value instanceof Password password) {
            return password.value();
        }
        if (value instanceof Class<?> type) {
            return type.getName();
        }
        if (value instanceof Collection<?> values) {
            return values.stream().map(NodeSettings::text).collect(Collectors.joining(","));
        }
        return value.toString();
    }
}
