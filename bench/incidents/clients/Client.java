import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.Executors;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Two producers and a consumer of Kafka's Java client. ../clients.go describes the input and output. */
public class Client {
    public static void main(String[] args) {
        var settings = new HashMap<String, Object>();
        for (int i = 2; i < args.length; i++) {
            var pair = args[i].split("=", 2);
            settings.put(pair[0], pair[1]);
        }
        new Thread(() -> consume(settings, args[0], Integer.parseInt(args[1]))).start();
        var producers = Map.of("acks=1", producer(settings, "1"), "acks=all", producer(settings, "all"));
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
            var words = line.split(" ");
            producers.get(words[0]).accept(new ProducerRecord<>(args[0], Integer.valueOf(words[1]), words[2], words[3]));
        });
        System.exit(0);
    }

    /** Each producer has a thread, because send blocks while it has no metadata. */
    static Consumer<ProducerRecord<String, String>> producer(Map<String, Object> common, String acks) {
        var settings = new HashMap<>(common);
        settings.put("acks", acks);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        var thread = Executors.newSingleThreadExecutor();
        return record -> thread.execute(() -> producer.send(record, (metadata, error) -> {
            if (error == null) {
                System.out.println("acks=" + acks + " " + record.key());
            } else {
                System.err.println(error);
            }
        }));
    }

    static void consume(Map<String, Object> settings, String topic, int partitions) {
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.assign(IntStream.range(0, partitions).mapToObj(p -> new TopicPartition(topic, p)).toList());
        while (true) {
            try {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> System.out.println("consumer " + record.key()));
            } catch (KafkaException error) {
                System.err.println(error);
            }
        }
    }
}
