import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * An idempotent producer and a member of a group. The arguments are the brokers, the topic, the group and its protocol. The program
 * produces each line of input, "PARTITION VALUE", and exits at the end of the input. It prints events as the verifiable clients do.
 */
public class JavaInstance implements ConsumerRebalanceListener {
    public static void main(String[] args) {
        var producing = CompletableFuture.runAsync(() -> produce(args[0], args[1]));
        var config = Connection.to(args[0], Map.of("group.id", args[2], "group.protocol", args[3], "auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[1]), new JavaInstance());
            while (!producing.isDone()) {
                consumer.poll(Duration.ofMillis(200)).forEach(r -> print("delivered", r.partition(), r.offset(), ""));
            }
        }
        producing.join();
    }

    static void produce(String brokers, String topic) {
        var config = Connection.to(brokers, Map.of("delivery.timeout.ms", Integer.MAX_VALUE, "max.block.ms", 240_000));
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        new BufferedReader(new InputStreamReader(System.in)).lines().map(line -> line.split(" ")).forEach(fields ->
            producer.send(new ProducerRecord<>(topic, Integer.valueOf(fields[0]), null, fields[1]), (at, error) -> {
                if (error != null) {
                    error.printStackTrace();
                    Runtime.getRuntime().halt(1);
                }
                print("acked", at.partition(), at.offset(), fields[1]);
            }));
        producer.close(Duration.ZERO); // records are left only if the test has crashed, and its brokers with it
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        partitions.forEach(p -> print("assigned", p.partition(), -1, ""));
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        partitions.forEach(p -> print("revoked", p.partition(), -1, ""));
    }

    static void print(String name, int partition, long offset, String value) {
        System.out.println(String.format("{\"name\":\"%s\",\"partition\":%s,\"offset\":%s,\"value\":\"%s\"}",
            name, partition, offset, value));
    }
}
