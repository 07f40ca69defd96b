package upstream;

import java.util.Arrays;
import java.util.stream.Collectors;

/** Finds places in Kafka's tests from stack traces. */
final class Stacks {
    private Stacks() {}

    /** Whether the name of a class or a method on this thread's stack contains the text. */
    static boolean within(String text) {
        return StackWalker.getInstance()
            .walk(frames -> frames.anyMatch(frame -> frame.getClassName().contains(text) || frame.getMethodName().contains(text)));
    }

    /** Returns the three innermost frames in test classes, as {@code method:line<caller:line}. */
    static String place(Throwable thrown) {
        return Arrays.stream(thrown.getStackTrace())
            .filter(frame -> frame.getClassName().matches(".*kafka.*Test(Helper)?(\\$.*)?"))
            .filter(frame -> !frame.getMethodName().endsWith("adapted")) // Scala's bridges to lambdas
            .limit(3)
            .map(frame -> frame.getMethodName().replaceAll("\\$anonfun\\$|lambda\\$", "") + ":" + frame.getLineNumber())
            .collect(Collectors.joining("<"));
    }

    /** Returns the place of a failure, its class and that of its cause. Messages are left out: they have ports, ids and times. */
    static String fingerprint(Throwable failure) {
        String cause = failure.getCause() == null ? "" : "/" + failure.getCause().getClass().getSimpleName();
        return place(failure) + " " + failure.getClass().getSimpleName() + cause;
    }
}
