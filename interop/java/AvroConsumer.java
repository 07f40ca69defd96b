import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.net.URI;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.io.BinaryDecoder;
import org.apache.avro.io.DecoderFactory;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.SerializationException;
import org.apache.kafka.common.serialization.Deserializer;

/**
 * Prints the key and the value of each record in partition 0 of a topic, as Apache Avro reads them with the schemas of a
 * registry. The arguments are the broker, the registry's URL and the topic.
 */
public class AvroConsumer {
    public static void main(String[] args) {
        PrintStream out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        Deserializer<Object> avro = (topic, bytes) -> bytes == null ? null : read(args[1], bytes);
        try (var consumer = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", args[0]), avro, avro)) {
            TopicPartition partition = new TopicPartition(args[2], 0);
            consumer.assign(List.of(partition));
            consumer.seekToBeginning(List.of(partition));
            long end = consumer.endOffsets(List.of(partition)).get(partition);
            while (consumer.position(partition) < end) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    out.println(GenericData.get().toString(record.key()) + " " + GenericData.get().toString(record.value()));
                }
            }
        }
    }

    /** Reads a zero byte, the id of a schema, and exactly one datum. */
    static Object read(String registry, byte[] bytes) {
        ByteBuffer frame = ByteBuffer.wrap(bytes);
        if (frame.get() != 0) {
            throw new SerializationException("the first byte is not zero");
        }
        try (var response = URI.create(registry + "/schemas/ids/" + frame.getInt()).toURL().openStream()) {
            Schema schema = new Schema.Parser().parse(new ObjectMapper().readTree(response).get("schema").asText());
            BinaryDecoder decoder = DecoderFactory.get().binaryDecoder(bytes, frame.position(), frame.remaining(), null);
            Object datum = new GenericDatumReader<>(schema).read(null, decoder);
            if (!decoder.isEnd()) {
                throw new SerializationException("bytes follow the datum");
            }
            return datum;
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
