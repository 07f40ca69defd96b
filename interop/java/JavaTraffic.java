import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.UUID;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Applications that run until they are killed. The first argument names the brokers, and each other one a client:
 * "consume,TOPIC,GROUP", or "produce,TOPIC,RATE,CODEC,LINGER_MS,KEYS,HEADERS,RECORDS_OF_A_TRANSACTION,FILE_OF_VALUES".
 */
public class JavaTraffic {
    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        for (int i = 1; i < args.length; i++) {
            String[] client = args[i].split(",", 9);
            if (client[0].equals("consume")) {
                new Thread(() -> consume(args[0], client[1], client[2])).start();
            } else {
                List<String> values = Files.readAllLines(Path.of(client[8]));
                new Thread(() -> produce(args[0], client, values)).start();
            }
        }
    }

    static void consume(String brokers, String topic, String group) {
        var config = Connection.to(brokers, Map.of("group.id", group, "isolation.level", "read_committed"));
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));
        while (true) {
            consumer.poll(Duration.ofSeconds(1));
        }
    }

    static void produce(String brokers, String[] client, List<String> values) {
        int rate = Integer.parseInt(client[2]), keys = Integer.parseInt(client[5]), headers = Integer.parseInt(client[6]);
        int transaction = Integer.parseInt(client[7]);
        Map<String, Object> config = new HashMap<>(Map.of("compression.type", client[3], "linger.ms", client[4]));
        if (transaction > 0) {
            config.put("transactional.id", client[1]);
        }
        var producer = new KafkaProducer<>(Connection.to(brokers, config), new StringSerializer(), new StringSerializer());
        if (transaction > 0) {
            producer.initTransactions();
        }
        var random = new Random(1);
        for (long sent = 0, start = System.nanoTime(); ; sent++) {
            LockSupport.parkNanos(start + sent * 1_000_000_000L / rate - System.nanoTime());
            if (transaction > 0 && sent % transaction == 0) {
                producer.beginTransaction();
            }
            String key = keys > 0 ? "customer-" + random.nextInt(keys) : null;
            var record = new ProducerRecord<>(client[1], key, values.get((int) (sent % values.size())));
            for (int i = 0; i < headers; i++) {
                record.headers().add("trace-" + i, new UUID(random.nextLong(), random.nextLong()).toString().getBytes());
            }
            producer.send(record);
            if (transaction > 0 && (sent + 1) % transaction == 0) {
                producer.commitTransaction();
            }
        }
    }
}
