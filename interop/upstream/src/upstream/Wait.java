package upstream;

import java.util.concurrent.Callable;

/** Polls for a condition. */
final class Wait {
    private static final long TIMEOUT_MS = 45_000;
    private static final long INTERVAL_MS = 80;

    private Wait() {}

    static void until(String what, Callable<Boolean> condition) throws Exception {
        long deadlineMs = System.currentTimeMillis() + TIMEOUT_MS;
        while (!condition.call()) {
            if (System.currentTimeMillis() > deadlineMs) {
                throw new IllegalStateException("adapter: gave up waiting for " + what);
            }
            Thread.sleep(INTERVAL_MS);
        }
    }
}
