import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.flink.api.common.JobID;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.KafkaSinkBuilder;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.runtime.client.JobExecutionException;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.SavepointRestoreSettings;
import org.apache.flink.runtime.jobmaster.JobResult;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Copies a topic exactly once with a Flink job in this JVM. Arguments: broker, a name for the group and the transactional ids, input
 * topic, output topic, the sink's TransactionNamingStrategy (empty for the default), and a savepoint to restore (empty for none).
 *
 * <p>Each line of standard input is a command, and gets one line in response. "checkpoint" takes a checkpoint and prints its path.
 * "stop DIRECTORY" stops the job with a savepoint, prints its path, and exits. If the job fails, the program exits with status 1.
 */
public class FlinkCopy {
    private static final int PARALLELISM = 2;

    public static void main(String[] args) {
        try {
            run(args[0], args[1], args[2], args[3], args[4], args[5]);
        } catch (Exception e) {
            fail(e);
        }
        System.exit(0);
    }

    private static void fail(Exception e) {
        e.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    private static void run(String broker, String name, String input, String output, String naming, String savepoint) throws Exception {
        Configuration config = configuration();
        StreamExecutionEnvironment env = new StreamExecutionEnvironment(config);
        env.setParallelism(PARALLELISM);
        env.fromSource(source(broker, name, input), WatermarkStrategy.noWatermarks(), "input").uid("source")
            .sinkTo(sink(broker, name, output, naming)).uid("sink");
        JobGraph graph = env.getStreamGraph().getJobGraph();
        if (!savepoint.isEmpty()) {
            graph.setSavepointRestoreSettings(SavepointRestoreSettings.forPath(savepoint, false));
        }

        MiniCluster cluster = new MiniCluster(
            new MiniClusterConfiguration.Builder().setConfiguration(config).setNumSlotsPerTaskManager(PARALLELISM).build());
        cluster.start();
        JobID job = cluster.submitJob(graph).get().getJobID();
        CompletableFuture<Void> finished = cluster.requestJobResult(job).thenAccept(FlinkCopy::requireSuccess);

        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String command = commands.readLine(); command != null; command = commands.readLine()) {
            if (command.equals("checkpoint")) {
                System.out.println(cluster.triggerCheckpoint(job).get());
                continue;
            }
            String directory = command.substring("stop ".length());
            String path = cluster.stopWithSavepoint(job, directory, false, SavepointFormatType.CANONICAL).get();
            finished.get();
            System.out.println(path);
            return;
        }
    }

    private static void requireSuccess(JobResult result) {
        result.getSerializedThrowable().ifPresent(cause -> fail(new JobExecutionException(result.getJobId(), "the job has failed", cause)));
    }

    private static Configuration configuration() {
        Map<String, String> settings = new HashMap<>();
        // Checkpoints are taken only on command, so that the test decides which records a transaction has.
        settings.put("execution.checkpointing.interval", "1 d");
        settings.put("execution.checkpointing.min-pause", "1 d");
        // By default, Flink would restart a failed job for ever.
        settings.put("restart-strategy.type", "none");
        settings.put("rest.bind-port", "0");
        for (String key : List.of("rest.address", "rest.bind-address", "jobmanager.rpc.address", "jobmanager.bind-host",
                "taskmanager.host", "taskmanager.bind-host")) {
            settings.put(key, "127.0.0.1");
        }
        return Configuration.fromMap(settings);
    }

    private static KafkaSource<String> source(String broker, String group, String topic) {
        return KafkaSource.<String>builder().setBootstrapServers(broker).setGroupId(group).setTopics(topic)
            .setValueOnlyDeserializer(new SimpleStringSchema()).build();
    }

    private static KafkaSink<String> sink(String broker, String prefix, String topic, String naming) throws ReflectiveOperationException {
        KafkaSinkBuilder<String> builder = KafkaSink.<String>builder().setBootstrapServers(broker)
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE).setTransactionalIdPrefix(prefix)
            .setProperty("transaction.timeout.ms", "900000") // Flink's default is above the brokers' default limit
            .setRecordSerializer(
                KafkaRecordSerializationSchema.builder().setTopic(topic).setValueSerializationSchema(new SimpleStringSchema()).build());
        if (!naming.isEmpty()) {
            // Connectors before 4.0 lack this class.
            Class<?> strategy = Class.forName("org.apache.flink.connector.kafka.sink.TransactionNamingStrategy");
            KafkaSinkBuilder.class.getMethod("setTransactionNamingStrategy", strategy).invoke(builder, strategy.getField(naming).get(null));
        }
        return builder.build();
    }
}
