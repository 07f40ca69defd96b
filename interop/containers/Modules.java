import java.util.function.Function;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.Network;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts the test image with each Kafka class of Testcontainers for Java. */
public class Modules {
    @SuppressWarnings("deprecation")
    public static void main(String[] args) throws Exception {
        var apache = DockerImageName.parse("kserver-test:1.2.3").asCompatibleSubstituteFor("apache/kafka");
        var confluent = apache.asCompatibleSubstituteFor("confluentinc/cp-kafka");
        check(new KafkaContainer(apache), c -> c.getBootstrapServers());
        check(new ConfluentKafkaContainer(confluent).withNetwork(Network.SHARED).withListener("kafka:19092"), c -> c.getBootstrapServers());
        check(new org.testcontainers.containers.KafkaContainer(confluent), c -> c.getBootstrapServers());
        check(new org.testcontainers.containers.KafkaContainer(confluent.withTag("7.6.0")).withKraft(), c -> c.getBootstrapServers());
    }

    static <C extends GenericContainer<?>> void check(C container, Function<C, String> address) throws Exception {
        try (container) {
            container.start();
            if (new ProcessBuilder("./round-trip.sh", address.apply(container)).inheritIO().start().waitFor() != 0) {
                throw new AssertionError(container.getLogs());
            }
        }
    }
}
