import java.time.Duration;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.IntegerDeserializer;
import org.apache.kafka.common.serialization.IntegerSerializer;

/**
 * A producer and a consumer with default settings, which run until they are killed or get any error. For each byte of input, the
 * program prints a line once a hundred more records, and all before them, have been consumed.
 */
public class SteadyClients {
    public static void main(String[] args) throws Exception {
        var group = Connection.to(args[0], Map.of("group.id", args[1], "auto.offset.reset", "earliest"));
        var consumer = new KafkaConsumer<>(group, new IntegerDeserializer(), new IntegerDeserializer());
        var producer = new KafkaProducer<>(Connection.to(args[0], Map.of()), new IntegerSerializer(), new IntegerSerializer());
        consumer.subscribe(List.of(args[1]));
        BitSet consumed = new BitSet();
        for (int sent = 0, awaited = -1; ; sent++) {
            producer.send(new ProducerRecord<>(args[1], sent, sent)).get();
            consumer.poll(Duration.ofMillis(10)).forEach(r -> consumed.set(r.value()));
            if (awaited < 0 && System.in.available() > 0 && System.in.read() >= 0) {
                awaited = sent + 100;
            } else if (awaited >= 0 && consumed.nextClearBit(0) > awaited) {
                System.out.println("consumed " + awaited);
                awaited = -1;
            }
        }
    }
}
