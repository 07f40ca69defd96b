import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The verb share of program_test.go for the Java client. Arguments: share, broker, count, topic, group. */
public class JavaShare {
    public static void main(String[] args) {
        int count = Integer.parseInt(args[2]);
        Map<String, Object> config = Connection.to(args[1], Map.of("group.id", args[4], "share.acknowledgement.mode", "explicit"));
        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[3]));
            long deadline = System.currentTimeMillis() + 100_000;
            for (int done = 0; done < count; ) {
                if (System.currentTimeMillis() > deadline) {
                    throw new IllegalStateException(done + " records of " + count);
                }
                for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofMillis(200))) {
                    boolean first = r.deliveryCount().orElseThrow() == 1;
                    if (r.offset() % 3 == 0 && first) {
                        consumer.acknowledge(r, AcknowledgeType.RELEASE);
                        continue;
                    }
                    if (!first && r.offset() % 3 != 0) {
                        throw new IllegalStateException(r + " came again");
                    }
                    consumer.acknowledge(r, r.offset() % 3 == 1 ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT);
                    done++;
                }
                consumer.commitSync().forEach((partition, error) -> error.ifPresent(e -> {
                    throw e;
                }));
            }
        }
        System.out.println("ok " + count);
    }
}
