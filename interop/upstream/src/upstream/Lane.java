package upstream;

import java.io.File;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;

/** The state of one running job. Threads inherit their lane, so patched code in any thread of a test finds it. */
final class Lane {
    private static final InheritableThreadLocal<Lane> CURRENT = new InheritableThreadLocal<>();
    private static final Lane NONE = new Lane(Job.parse(""));

    final Job job;
    final List<Node> nodes = new CopyOnWriteArrayList<>();
    final List<Integer> ports = new CopyOnWriteArrayList<>();
    final Notes notes = new Notes();

    /** This lane's values of what is otherwise JVM-wide; see {@link LaneGlobals}. */
    final Map<String, Object> globals = new ConcurrentHashMap<>();

    /** Whether the body of the current case is over, so that its nodes need no controlled shutdown. */
    volatile boolean ending;

    /** The name of the current case, or that of the class before the first case. */
    volatile String caseName;

    private Lane(Job job) {
        this.job = job;
        caseName = job.shortName();
    }

    /** Makes a new lane the lane of this thread, and of the threads that it starts. */
    static Lane enter(Job job) {
        Lane lane = new Lane(job);
        CURRENT.set(lane);
        return lane;
    }

    static Lane current() {
        return Objects.requireNonNullElse(CURRENT.get(), NONE);
    }

    boolean holds(String lock) {
        return job.locks().contains(lock);
    }

    /** Creates and returns the directory for the settings and logs of the current case. */
    File directory() {
        File directory = new File(Options.OUT, "logs/" + caseName);
        directory.mkdirs();
        return directory;
    }

    /** Kills all nodes but the first keptNodes, and frees all ports but the first keptPorts. */
    void release(int keptNodes, int keptPorts) throws Exception {
        Thread.interrupted(); // a test that timed out leaves the flag set
        ending = true;
        while (nodes.size() > keptNodes) {
            nodes.remove(keptNodes).discard();
        }
        while (ports.size() > keptPorts) {
            Ports.release(ports.remove(keptPorts));
        }
    }
}
