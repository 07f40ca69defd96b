import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * The verb copy of program_test.go for Java clients from 2.5 on. Arguments: copy, broker, count, topic to read, topic to write,
 * group, and settings of the consumer as name=value.
 */
public class JavaTransactions {
    public static void main(String[] args) {
        int count = Integer.parseInt(args[2]);
        String from = args[3], to = args[4], group = args[5];
        Map<String, Object> reading = Connection.to(args[1], Map.of("group.id", group, "auto.offset.reset", "earliest",
            "enable.auto.commit", "false", "isolation.level", "read_committed", "max.poll.records", 20));
        for (String setting : List.of(args).subList(6, args.length)) {
            reading.put(setting.substring(0, setting.indexOf('=')), setting.substring(setting.indexOf('=') + 1));
        }
        Map<String, Object> writing = Connection.to(args[1], Map.of("transactional.id", group));
        try (var consumer = new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer());
             var producer = new KafkaProducer<>(writing, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            consumer.subscribe(List.of(from));
            long deadline = System.currentTimeMillis() + 100_000;
            for (int copied = 0; copied < count; ) {
                if (System.currentTimeMillis() > deadline) {
                    throw new IllegalStateException(copied + " records of " + count);
                }
                ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(200));
                if (records.isEmpty()) {
                    continue;
                }
                var starts = new HashMap<TopicPartition, OffsetAndMetadata>();
                var ends = new HashMap<TopicPartition, OffsetAndMetadata>();
                for (ConsumerRecord<String, String> r : records) {
                    TopicPartition partition = new TopicPartition(r.topic(), r.partition());
                    starts.putIfAbsent(partition, new OffsetAndMetadata(r.offset()));
                    ends.put(partition, new OffsetAndMetadata(r.offset() + 1));
                }
                for (boolean commit : new boolean[] {true, false}) {
                    producer.beginTransaction();
                    for (ConsumerRecord<String, String> r : records) {
                        producer.send(new ProducerRecord<>(to, r.value()));
                    }
                    producer.flush();
                    producer.sendOffsetsToTransaction(commit ? ends : starts, consumer.groupMetadata());
                    if (commit) {
                        producer.commitTransaction();
                    } else {
                        producer.abortTransaction();
                    }
                }
                copied += records.count();
            }
        }
        System.out.println("ok " + count);
    }
}
