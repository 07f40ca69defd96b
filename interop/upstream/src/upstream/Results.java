package upstream;

import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.kafka.common.utils.Utils;

/** Writes one line for each case, for the program in verdict/. All lanes share it. */
final class Results {
    private final PrintStream out;

    Results(File file) throws IOException {
        out = new PrintStream(new FileOutputStream(file), true);
    }

    /** Adds the result of a case, or the failure of a container: a class, or a method that has invocations. */
    void add(String name, boolean isCase, Outcome outcome, long seconds, String detail) {
        out.println(Stream.of(name, isCase ? "case" : "container", outcome.kind(), outcome.fingerprint(), Long.toString(seconds), detail)
            .map(field -> field.replaceAll("\\s+", " ").trim())
            .collect(Collectors.joining("\t")));
    }

    /** Adds a job that JUnit could not run, for example because its class does not exist. */
    void addFailedJob(Job job, Throwable failure) {
        String messages = Utils.stackTrace(failure).replaceAll("\\s+at .*", "");
        add(job.shortName(), false, new Outcome("fail", Stacks.fingerprint(failure)), 0, messages);
    }
}
