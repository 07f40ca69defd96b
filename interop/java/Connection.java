import java.io.FileInputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;

/** How the programs reach the brokers under test. */
class Connection {
    /** The settings of a client: the brokers, the login in the file that INTEROP_PROPERTIES names, if any, and its own. */
    static Map<String, Object> to(String brokers, Map<String, Object> own) {
        Map<String, Object> config = new HashMap<>(own);
        config.put("bootstrap.servers", brokers);
        String file = System.getenv("INTEROP_PROPERTIES");
        if (file != null) {
            Properties login = new Properties();
            try (var in = new FileInputStream(file)) {
                login.load(in);
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
            login.forEach((name, value) -> config.put((String) name, value));
        }
        return config;
    }
}
