package upstream;

import java.util.HashSet;
import java.util.Set;

/** Hands out ports below the ephemeral range. The JVM has its own network namespace, so no other program uses them. */
public final class Ports {
    private static final int FIRST = 13000;
    private static final int COUNT = 1000;
    private static final Set<Integer> TAKEN = new HashSet<>();
    private static int next;

    private Ports() {}

    /** Returns a port that belongs to the current lane until the lane releases it. Patched code calls this too. */
    public static synchronized int acquire() {
        for (int i = 0; i < COUNT; i++) {
            int port = FIRST + next++ % COUNT;
            if (TAKEN.add(port)) {
                Lane.current().ports.add(port);
                return port;
            }
        }
        throw new IllegalStateException("no free port");
    }

    static synchronized void release(int port) {
        TAKEN.remove(port);
    }
}
