package upstream;

import java.io.File;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import kafka.server.ControllerServer;
import kafka.server.KafkaConfig;
import kafka.server.SharedServer;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.image.MetadataImage;

/** One node of a test's cluster: Kafka's objects that describe it, and the kserver process that runs in their place. */
public final class Node {
    final SharedServer shared;
    final KafkaConfig config;
    final Lane lane = Lane.current();
    final NodeProcess process = new NodeProcess(this);
    final List<Relay> relays = new CopyOnWriteArrayList<>();

    /** The ports that clients use, by listener name, in the order of the listeners. A restart keeps them. */
    final Map<String, Integer> ports = new LinkedHashMap<>();

    /** Kafka's controller object, or null if the node is only a broker. */
    ControllerServer controller;
    boolean isBroker;

    private final MetadataReader metadata = new MetadataReader(this);
    private boolean started;

    /** Called by the patched constructor of SharedServer. */
    public Node(SharedServer shared) {
        this.shared = shared;
        config = shared.brokerConfig();
        lane.nodes.add(this);
    }

    /** Called by the patched constructors of BrokerServer and ControllerServer. A combined node gets both calls. */
    public void attach(Object server) {
        if (server instanceof ControllerServer controllerServer) {
            controller = controllerServer;
        } else {
            isBroker = true;
        }
    }

    int id() {
        return config.nodeId();
    }

    int firstPort() {
        return ports.values().iterator().next();
    }

    int controllerPort() {
        return ports.get(config.controllerListenerNames().get(0));
    }

    boolean hasStarted() {
        return started;
    }

    boolean isActiveController() {
        return process.metric("kserver_controller_active") == 1;
    }

    Map<Integer, InetSocketAddress> voters() throws Exception {
        return shared.controllerQuorumVotersFuture().get();
    }

    MetadataImage image() throws Exception {
        return metadata.image();
    }

    synchronized void start() throws Exception {
        if (process.isAlive()) {
            return;
        }
        Map<String, String> settings = NodeSettings.of(this);
        boolean firstStart = !usedByKserver(config.metadataLogDir());
        undoFormat(settings);
        process.start(settings);
        if (firstStart && controller != null && voters().size() == 1) {
            FeatureLevels.apply(this);
        }
        started = true;
    }

    synchronized void stop() throws Exception {
        process.stop(Stacks.within("tearDown") || lane.ending);
        for (Relay relay : relays) {
            relay.close();
        }
        relays.clear();
    }

    /** Kills the process, and deletes the metadata directory. */
    void discard() throws Exception {
        process.kill(); // before stop, which waits for a start in another thread
        stop();
        Utils.delete(new File(config.metadataLogDir()));
    }

    /** Deletes what Kafka's format step wrote, so that kserver starts on empty directories. */
    private void undoFormat(Map<String, String> settings) throws IOException {
        List<String> directories = new ArrayList<>(List.of(settings.getOrDefault("log.dirs", settings.get("log.dir")).split(",")));
        directories.add(config.metadataLogDir());
        for (String directory : directories) {
            if (!usedByKserver(directory)) {
                for (String name : List.of("meta.properties", "bootstrap.checkpoint", MetadataReader.PARTITION)) {
                    Utils.delete(new File(directory, name));
                }
            }
        }
    }

    private static boolean usedByKserver(String directory) {
        return new File(directory, ".lock").exists();
    }
}
