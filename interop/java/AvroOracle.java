import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.util.List;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/**
 * Answers with Apache Avro whether readers can read writers. Standard input has a JSON array of objects with the
 * schemas "reader", "writer" and "dependency". Standard output gets an array with the writer's stored "text" and
 * the verdict "compatible" for each, or with the reason why a schema is "invalid".
 */
public class AvroOracle {
    public static void main(String[] args) throws IOException {
        ObjectMapper json = new ObjectMapper();
        ArrayNode answers = json.createArrayNode();
        for (JsonNode question : json.readTree(System.in)) {
            answer(question, answers.addObject());
        }
        json.writeValue(System.out, answers);
    }

    @SuppressWarnings("deprecation")
    static void answer(JsonNode question, ObjectNode answer) {
        String dependency = question.get("dependency").asText();
        Schema reader, writer;
        try {
            reader = parse(question.get("reader").asText(), dependency);
            writer = parse(question.get("writer").asText(), dependency);
        } catch (RuntimeException e) {
            answer.put("invalid", e.toString());
            return;
        }
        answer.put("text", writer.toString(dependency.isEmpty() ? List.of() : List.of(parse(dependency, "")), false));
        try {
            answer.put("compatible", SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType()
                    == SchemaCompatibility.SchemaCompatibilityType.COMPATIBLE);
        } catch (AvroRuntimeException e) { // a field matches several by its aliases
            answer.put("compatible", false);
        }
    }

    static Schema parse(String text, String dependency) {
        Schema.Parser parser = new Schema.Parser();
        if (!dependency.isEmpty()) {
            parser.parse(dependency);
        }
        return parser.parse(text);
    }
}
