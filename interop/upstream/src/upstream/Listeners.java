package upstream;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.common.security.auth.KafkaPrincipalBuilder;
import org.apache.kafka.common.security.auth.PlaintextAuthenticationContext;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.server.ServerSocketFactory;

/**
 * Gives a node's listeners their ports. A principal builder is Java code, which kserver cannot load. So a plaintext listener of a
 * node that has one becomes a SASL listener behind a {@link Relay}, which logs in under the name that the builder returns.
 */
final class Listeners {
    private static final String INTER_BROKER = "NODES";

    private final Node node;
    private final Map<String, String> settings;
    private final String principalBuilder;
    private final List<String> bound = new ArrayList<>();
    private final List<String> advertised = new ArrayList<>();
    private final Map<String, String> protocols = new TreeMap<>();

    private Listeners(Node node, Map<String, String> settings, String principalBuilder) {
        this.node = node;
        this.settings = settings;
        this.principalBuilder = principalBuilder;
    }

    /** Rewrites the listeners in settings. principalBuilder is the name of a class, or null. */
    static void configure(Node node, Map<String, String> settings, String principalBuilder) throws Exception {
        new Listeners(node, settings, principalBuilder).rewrite();
    }

    private void rewrite() throws Exception {
        node.config.effectiveListenerSecurityProtocolMap().forEach((name, protocol) -> protocols.put(name.value(), protocol.name));
        for (String listener : settings.get("listeners").split(" *, *")) {
            add(listener.split(":")[0].toUpperCase(), Integer.parseInt(listener.replaceAll(".*:", "")));
        }
        boolean relayed = !node.relays.isEmpty();
        if (relayed) {
            addInterBrokerListener();
        }
        // Without the builder, the nodes are anonymous to each other.
        if (principalBuilder != null && (!node.isBroker || relayed)) {
            settings.merge("super.users", "User:ANONYMOUS", (users, added) -> users + ";" + added);
        }
        settings.put("listeners", String.join(",", bound));
        boolean advertisesPortZero = settings.getOrDefault("advertised.listeners", "").contains("localhost:0");
        if (node.isBroker && (relayed || advertisesPortZero)) {
            settings.put("advertised.listeners", String.join(",", advertised));
        }
    }

    private void add(String name, int configuredPort) throws Exception {
        int port = choosePort(name, configuredPort);
        node.ports.put(name, port);
        if (!node.config.controllerListenerNames().contains(name)) {
            advertised.add(address(name, port));
            if (principalBuilder != null && protocols.get(name).equals("PLAINTEXT")) {
                port = putBehindRelay(name, port);
            }
        }
        bound.add(address(name, port));
    }

    private int choosePort(String name, int configuredPort) throws IOException {
        int port = node.ports.getOrDefault(name, configuredPort);
        ServerSocketFactory factory = node.shared.socketFactory();
        if (factory == ServerSocketFactory.INSTANCE || node.ports.containsKey(name)) {
            return port == 0 ? Ports.acquire() : port;
        }
        // The harness has bound a socket in advance. Closing it frees the port for kserver.
        try (var channel = factory.openServerSocket(name, new InetSocketAddress("localhost", port), -1, -1)) {
            return channel.socket().getLocalPort();
        }
    }

    /** Starts a relay on the clients' port, and returns the port on which kserver listens instead. */
    private int putBehindRelay(String name, int clientPort) throws Exception {
        var context = new PlaintextAuthenticationContext(InetAddress.getLoopbackAddress(), name);
        String user = Utils.newInstance(principalBuilder, KafkaPrincipalBuilder.class).build(context).getName();
        String prefix = "listener.name." + name.toLowerCase();
        protocols.put(name, "SASL_PLAINTEXT");
        settings.put(prefix + ".sasl.enabled.mechanisms", "PLAIN");
        settings.put(prefix + ".plain.sasl.jaas.config",
            "org.apache.kafka.common.security.plain.PlainLoginModule required user_" + user + "=\"" + Relay.PASSWORD + "\";");
        int nodePort = Ports.acquire();
        node.relays.add(Relay.start(clientPort, nodePort, user));
        return nodePort;
    }

    private void addInterBrokerListener() {
        String address = address(INTER_BROKER, Ports.acquire());
        bound.add(address);
        advertised.add(address);
        protocols.put(INTER_BROKER, "PLAINTEXT");
        settings.remove("security.inter.broker.protocol");
        settings.put("inter.broker.listener.name", INTER_BROKER);
        settings.put("listener.security.protocol.map", Utils.mkString(protocols, "", "", ":", ","));
    }

    private static String address(String name, int port) {
        return name + "://localhost:" + port;
    }
}
