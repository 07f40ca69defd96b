package upstream;

import java.io.File;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.concurrent.CompletableFuture;
import kafka.network.SocketServer;
import kafka.raft.KafkaRaftManager;
import kafka.server.KafkaApis;
import kafka.server.KafkaBroker;
import kafka.server.ReplicaManager;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.AlterConfigOp.OpType;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.requests.IncrementalAlterConfigsRequest;
import org.apache.kafka.common.requests.IncrementalAlterConfigsResponse;
import org.apache.kafka.common.security.scram.internals.ScramMechanism;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.image.loader.MetadataLoader;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.raft.KafkaRaftClient;
import org.apache.kafka.raft.LeaderAndEpoch;
import org.apache.kafka.raft.LogOffsetMetadata;
import org.apache.kafka.raft.RaftLog;
import org.apache.kafka.security.CredentialProvider;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.server.common.KRaftVersion;
import org.apache.kafka.storage.internals.log.LogCleaner;
import org.apache.kafka.storage.internals.log.LogManager;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import scala.Option;

/**
 * Answers what tests ask of a broker or a controller, from the files, metrics and API of its process. The parts of a server, such as
 * its ReplicaManager, are stubs that share this one table of method names.
 */
public final class ServerStub implements Stubs.Answers {
    private final Node node;

    private ServerStub(Node node) {
        this.node = node;
    }

    /** Called by the patched methods of SharedServer, BrokerServer and ControllerServer. */
    public static Object call(Node node, Object server, String method, Object[] args) throws Exception {
        return Stubs.supported(node, new ServerStub(node).answer(method, args), server.getClass().getSimpleName() + "." + method);
    }

    /** Replaces the helper of UncleanLeaderElectionTest that reads a metric of the JVM. */
    public static long uncleanElections() {
        return Lane.current().nodes.stream()
            .mapToLong(node -> Math.max(0, node.process.metric("kserver_controller_unclean_elections_total")))
            .sum();
    }

    @Override
    @SuppressWarnings("unchecked")
    public Object answer(String method, Object[] args) throws Exception {
        return switch (method) {
            // The life cycle.
            case "startup" -> {
                node.start();
                yield null;
            }
            case "shutdown" -> {
                node.stop();
                yield null;
            }
            case "awaitShutdown" -> null;
            case "isShutdown" -> !node.process.isAlive();
            case "brokerState" -> node.process.isAlive() ? BrokerState.RUNNING : BrokerState.NOT_RUNNING;
            case "brokerId", "localBrokerId" -> node.id();
            case "boundPort" -> node.ports.getOrDefault(((ListenerName) args[0]).value().toUpperCase(), -1);

            // The parts of a server.
            case "socketServer" -> part(SocketServer.class);
            case "dataPlaneRequestProcessor" -> part(KafkaApis.class);
            case "replicaManager" -> part(ReplicaManager.class);
            case "logManager" -> Stubs.stub(node, LogManager.class, this::answerAsLogManager);
            case "raftManager" -> part(KafkaRaftManager.class);
            case "client" -> part(KafkaRaftClient.class);
            case "cleaner" -> part(LogCleaner.class);
            case "raftLog" -> part(RaftLog.class);
            case "loader" -> part(MetadataLoader.class);
            case "controller" -> part(Controller.class);
            case "groupCoordinator" -> part(GroupCoordinator.class);
            case "tokenCache" -> part(DelegationTokenCache.class);
            case "lifecycleManager" -> part(KafkaBroker.class.getMethod(method).getReturnType());

            // Metadata.
            case "metadataCache" -> metadataCache();
            case "leaderAndEpoch" -> quorumLeader();
            case "brokerEpoch" -> node.image().cluster().brokerEpoch(node.id());
            case "endOffset" -> new LogOffsetMetadata(node.image().offset() + 1);
            case "lastAppliedOffset" -> node.image().offset();

            // The controller.
            case "isActive" -> node.isActiveController();
            case "waitForReadyBrokers" -> waitForReadyBrokers((int) args[0]);
            case "findAllTopicIds" -> CompletableFuture.completedFuture(new HashMap<>(node.image().topics().topicNameToIdView()));
            case "findTopicIds" -> findTopicIds((Collection<String>) args[1]);
            case "incrementalAlterConfigs" -> alterConfigs((Map<ConfigResource, Map<String, Map.Entry<OpType, String>>>) args[1]);

            // Groups.
            case "isConsumerGroupProtocolEnabled" -> node.image().features().finalizedVersions().containsKey("group.version")
                && node.config.getList("group.coordinator.rebalance.protocols").contains("consumer");
            case "groupMetadataTopicConfigs" ->
                new HashMap<>(Map.of("cleanup.policy", "compact", "compression.type", "producer", "segment.bytes", "104857600"));

            // Security.
            case "authorizerPlugin" -> authorizerPlugin();
            case "acls" -> Acls.matching(node, (AclBindingFilter) args[0]);
            case "createAcls" -> Acls.create(node, (List<AclBinding>) args[1]);
            case "deleteAcls" -> Acls.delete(node, (List<AclBindingFilter>) args[1]);
            case "tokens" -> node.image().delegationTokens().tokens().values().stream().map(token -> token.tokenInformation()).toList();
            case "credentialProvider" -> credentialProvider();

            // Logs.
            case "liveLogDirs" -> node.config.logDirs().stream().map(File::new).toList();
            case "localLog", "getLog" -> Option.apply(log(args));
            case "localLogOrException" -> Objects.requireNonNull(log(args));
            case "onlinePartition" -> Option.apply(new ReplicaStub(node, (TopicPartition) args[0]).partition());
            case "awaitCleaned" -> new ReplicaStub(node, (TopicPartition) args[0]).awaitCleaned((long) args[1]);

            default -> Stubs.UNSUPPORTED;
        };
    }

    private <T> T part(Class<T> type) {
        return Stubs.stub(node, type, this);
    }

    /** LogManager.getLog returns Java's Optional, while ReplicaManager.getLog returns Scala's Option. */
    private Object answerAsLogManager(String method, Object[] args) throws Exception {
        return method.equals("getLog") ? Optional.ofNullable(log(args)) : answer(method, args);
    }

    /** The arguments are a partition and, optionally, isFuture. */
    private UnifiedLog log(Object[] args) throws Exception {
        if (args.length > 1 && (boolean) args[1]) {
            throw Stubs.unsupported(node, "a future log");
        }
        return new ReplicaStub(node, (TopicPartition) args[0]).log();
    }

    /** Tests keep the cache and poll it, so each call reads the current image. */
    private KRaftMetadataCache metadataCache() {
        return Stubs.proxy(KRaftMetadataCache.class, (self, method, args) -> {
            KRaftMetadataCache cache = new KRaftMetadataCache(node.id(), () -> KRaftVersion.KRAFT_VERSION_0);
            cache.setImage(node.image());
            return method.invoke(cache, args);
        });
    }

    private LeaderAndEpoch quorumLeader() throws Exception {
        OptionalInt leader = node.lane.nodes.stream()
            .filter(other -> other.controller != null && other.isActiveController())
            .mapToInt(Node::id)
            .findFirst();
        return new LeaderAndEpoch(leader, node.image().provenance().lastContainedEpoch());
    }

    private CompletableFuture<Void> waitForReadyBrokers(int count) throws Exception {
        Wait.until("brokers", () -> node.image().cluster().brokers().values().stream().filter(broker -> !broker.fenced()).count() >= count);
        return CompletableFuture.completedFuture(null);
    }

    private CompletableFuture<?> findTopicIds(Collection<String> topics) throws Exception {
        Map<String, Object> ids = new HashMap<>();
        for (String topic : topics) {
            ids.put(topic, new ResultOrError<>(node.image().topics().getTopic(topic).id()));
        }
        return CompletableFuture.completedFuture(ids);
    }

    private CompletableFuture<?> alterConfigs(Map<ConfigResource, Map<String, Map.Entry<OpType, String>>> changes) throws IOException {
        Map<ConfigResource, Collection<AlterConfigOp>> operations = new HashMap<>();
        changes.forEach((resource, byKey) -> {
            List<AlterConfigOp> ofResource = new ArrayList<>();
            byKey.forEach((key, change) -> ofResource.add(new AlterConfigOp(new ConfigEntry(key, change.getValue()), change.getKey())));
            operations.put(resource, ofResource);
        });
        var request = new IncrementalAlterConfigsRequest.Builder(operations.keySet(), operations, false).build();
        IncrementalAlterConfigsResponse response = Requests.send(node.controllerPort(), request);
        return CompletableFuture.completedFuture(IncrementalAlterConfigsResponse.fromResponseData(response.data()));
    }

    private Option<?> authorizerPlugin() {
        if (node.config.getString("authorizer.class.name").isEmpty()) {
            return Option.empty();
        }
        return Option.apply(Plugin.wrapInstance(part(Authorizer.class), null, ""));
    }

    private CredentialProvider credentialProvider() throws Exception {
        CredentialProvider provider = new CredentialProvider(ScramMechanism.mechanismNames(), null);
        Thread.sleep(500); // the provider is a snapshot, so a credential that was just created must arrive first
        node.image().scram().mechanisms().forEach((mechanism, users) ->
            users.forEach((user, credential) -> provider.updateCredential(mechanism, user, credential.toCredential())));
        return provider;
    }
}
