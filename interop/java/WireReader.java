import com.squareup.wire.schema.Location;
import com.squareup.wire.schema.internal.parser.MessageElement;
import com.squareup.wire.schema.internal.parser.ProtoParser;
import com.squareup.wire.schema.internal.parser.TypeElement;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Scanner;

/**
 * Parses .proto texts with Wire, as Confluent's deserializer does. Each line of standard input has a text in base64.
 * Standard output gets a line for each: its messages with their indexes, such as "0=M 0,0=M.Line", or the error.
 */
public class WireReader {
    public static void main(String[] args) {
        for (Scanner in = new Scanner(System.in); in.hasNextLine(); ) {
            String text = new String(Base64.getDecoder().decode(in.nextLine()), StandardCharsets.UTF_8);
            try {
                List<String> messages = new ArrayList<>();
                list(ProtoParser.Companion.parse(Location.get(""), text).getTypes(), "", "", messages);
                System.out.println(String.join(" ", messages));
            } catch (RuntimeException e) {
                System.out.println("error: " + e.toString().replace('\n', ' '));
            }
        }
    }

    static void list(List<TypeElement> types, String indexes, String scope, List<String> messages) {
        int index = 0;
        for (TypeElement type : types) {
            if (type instanceof MessageElement) {
                messages.add(indexes + index + "=" + scope + type.getName());
                list(type.getNestedTypes(), indexes + index++ + ",", scope + type.getName() + ".", messages);
            }
        }
    }
}
