package upstream;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicReference;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import kafka.cluster.Partition;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.AlterConfigOp.OpType;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.DescribeConfigsRequestData;
import org.apache.kafka.common.message.ListOffsetsRequestData;
import org.apache.kafka.common.record.internal.RecordBatch;
import org.apache.kafka.common.requests.DescribeConfigsRequest;
import org.apache.kafka.common.requests.DescribeConfigsResponse;
import org.apache.kafka.common.requests.ListOffsetsRequest;
import org.apache.kafka.common.requests.ListOffsetsResponse;
import org.apache.kafka.metadata.PartitionRegistration;
import org.apache.kafka.storage.internals.log.LogConfig;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import scala.Option;

/** Stands in for the Partition and the UnifiedLog of one replica. */
final class ReplicaStub {
    private final Node node;
    private final TopicPartition topicPartition;

    ReplicaStub(Node node, TopicPartition topicPartition) {
        this.node = node;
        this.topicPartition = topicPartition;
    }

    /** Returns null if the node has no such replica, or the metadata has no such partition. */
    Partition partition() throws Exception {
        if (log() == null || registration() == null) {
            return null;
        }
        return Stubs.stub(node, Partition.class, (method, args) -> switch (method) {
            case "leaderLogIfLocal" -> Option.apply(node.process.isAlive() && isLeader() ? log() : null);
            case "getLeaderEpoch" -> registration().leaderEpoch;
            case "leaderReplicaIdOpt" -> Option.apply(registration().leader);
            default -> Stubs.UNSUPPORTED;
        });
    }

    /** Returns null if no log directory of the node has the partition. */
    UnifiedLog log() throws Exception {
        File directory = directory();
        if (directory == null) {
            return null;
        }
        return Stubs.stub(node, UnifiedLog.class, (method, args) -> switch (method) {
            case "dir" -> directory;
            case "parentDir" -> directory.getParent();
            case "numberOfSegments" -> directory.list((parent, name) -> name.endsWith(".log")).length;
            case "roll" -> topicPartition.topic().equals("__consumer_offsets") ? rollOffsetsLog() : Stubs.UNSUPPORTED;
            case "config" -> logConfig();
            case "size" -> Segments.batches(directory).stream().mapToLong(RecordBatch::sizeInBytes).sum();
            case "logEndOffset" -> Segments.batches(directory).stream().mapToLong(RecordBatch::nextOffset).max().orElse(0);
            case "logStartOffset" -> logStartOffset();
            case "highWatermark" -> isLeader() ? highWatermark() : Stubs.UNSUPPORTED;
            default -> Stubs.UNSUPPORTED;
        });
    }

    /** A move renames the old directory before the new one, so in between the partition has only a future directory. */
    private File directory() throws Exception {
        String name = Pattern.quote(topicPartition.toString());
        AtomicReference<File> found = new AtomicReference<>();
        Wait.until("the end of a move", () -> {
            boolean moving = findDirectory(name + "\\.\\w+-future") != null;
            found.set(findDirectory(name));
            return found.get() != null || !moving;
        });
        return found.get();
    }

    private File findDirectory(String pattern) {
        return node.config.logDirs().stream()
            .flatMap(logDir -> Stream.ofNullable(new File(logDir).getAbsoluteFile().listFiles()))
            .flatMap(Stream::of)
            .filter(file -> file.getName().matches(pattern) && file.isDirectory())
            .findFirst()
            .orElse(null);
    }

    /** Waits until the log is compacted up to an offset. Returns true, as LogCleaner does, or throws. */
    boolean awaitCleaned(long offset) throws Exception {
        Wait.until("compaction", () ->
            checkpointReached("cleaner-offset-checkpoint", 2, offset) || checkpointReached("kserver-checkpoint-changes", 5, offset));
        return true;
    }

    private boolean checkpointReached(String fileName, int column, long offset) throws IOException {
        File file = new File(node.config.logDirs().get(0), fileName);
        String prefix = topicPartition.topic() + " " + topicPartition.partition() + " ";
        return file.exists() && Files.readAllLines(file.toPath()).stream()
            .anyMatch(line -> line.startsWith(prefix) && Long.parseLong(line.split(" ")[column]) >= offset);
    }

    private PartitionRegistration registration() throws Exception {
        var topic = node.image().topics().getTopic(topicPartition.topic());
        return topic == null ? null : topic.partitions().get(topicPartition.partition());
    }

    private boolean isLeader() throws Exception {
        return registration().leader == node.id();
    }

    private long highWatermark() {
        String labels = "{topic=\"" + topicPartition.topic() + "\",partition=\"" + topicPartition.partition() + "\"}";
        return node.process.metric("kserver_partition_end_offset" + labels);
    }

    private long logStartOffset() throws IOException {
        var partition = new ListOffsetsRequestData.ListOffsetsPartition()
            .setPartitionIndex(topicPartition.partition())
            .setTimestamp(ListOffsetsRequest.EARLIEST_TIMESTAMP);
        var topic = new ListOffsetsRequestData.ListOffsetsTopic().setName(topicPartition.topic()).setPartitions(List.of(partition));
        // A follower answers only the debugging replica.
        var request = ListOffsetsRequest.Builder.forReplica((short) 7, ListOffsetsRequest.DEBUGGING_REPLICA_ID);
        ListOffsetsResponse response = Requests.send(node.firstPort(), request.setTargetTimes(List.of(topic)).build());
        return response.topics().get(0).partitions().get(0).offset();
    }

    private LogConfig logConfig() throws IOException {
        var topic = new DescribeConfigsRequestData.DescribeConfigsResource()
            .setResourceType(ConfigResource.Type.TOPIC.id())
            .setResourceName(topicPartition.topic())
            .setConfigurationKeys(null);
        var request = new DescribeConfigsRequest.Builder(new DescribeConfigsRequestData().setResources(List.of(topic))).build();
        DescribeConfigsResponse response = Requests.send(node.firstPort(), request);
        Map<String, String> values = new HashMap<>();
        for (var config : response.data().results().get(0).configs()) {
            if (config.value() != null) {
                values.put(config.name(), config.value());
            }
        }
        return new LogConfig(values);
    }

    /** No request rolls a log. So this lets the segment expire, and commits an offset to begin the next one. */
    private Object rollOffsetsLog() throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", "localhost:" + node.firstPort()))) {
            List<AlterConfigOp> changes = List.of(
                new AlterConfigOp(new ConfigEntry("segment.ms", "500"), OpType.SET),
                new AlterConfigOp(new ConfigEntry("min.cleanable.dirty.ratio", "0"), OpType.SET));
            ConfigResource topic = new ConfigResource(ConfigResource.Type.TOPIC, topicPartition.topic());
            admin.incrementalAlterConfigs(Map.of(topic, changes)).all().get();
            Thread.sleep(1500);
            admin.alterConsumerGroupOffsets("adapter", Map.of(topicPartition, new OffsetAndMetadata(0))).all().get();
        }
        return null;
    }
}
