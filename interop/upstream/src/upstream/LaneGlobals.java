package upstream;

import java.io.OutputStream;
import java.io.PrintStream;

/** Gives each lane its own standard streams and exit procedures. Patched code calls the public methods. */
public final class LaneGlobals {
    private LaneGlobals() {}

    public static void set(String name, Object value) {
        Lane.current().globals.put(name, value);
    }

    public static Object get(String name, Object fallback) {
        return Lane.current().globals.getOrDefault(name, fallback);
    }

    /** Whether this lane may change the JVM-wide state that a lock guards. */
    public static boolean holds(String lock) {
        return Lane.current().holds(lock);
    }

    /** Replaces System.exit and Runtime.halt, which would end all lanes. */
    public static void exit(int code) {
        throw new IllegalStateException("exit " + code);
    }

    static void splitStandardStreams() {
        System.setOut(perLane("setOut", System.out));
        System.setErr(perLane("setErr", System.err));
    }

    private static PrintStream perLane(String setter, PrintStream original) {
        OutputStream dispatcher = new OutputStream() {
            @Override
            public void write(int value) {
                write(new byte[] {(byte) value}, 0, 1);
            }

            @Override
            public void write(byte[] bytes, int offset, int length) {
                PrintStream target = (PrintStream) get(setter, original);
                // A test restores the stream that it found, which is this dispatcher.
                boolean restored = target == System.out || target == System.err;
                (restored ? original : target).write(bytes, offset, length);
            }
        };
        return new PrintStream(dispatcher, true);
    }
}
