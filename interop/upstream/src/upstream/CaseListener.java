package upstream;

import java.io.File;
import java.io.PrintStream;
import java.nio.file.Files;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import org.apache.kafka.common.utils.Utils;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;

/** Follows the cases of one lane: names them, cleans up after them, and decides their outcomes. */
final class CaseListener implements TestExecutionListener {
    private final Lane lane;
    private final Results results;
    private int nodesBeforeCase;
    private int portsBeforeCase;
    private long startMs = System.currentTimeMillis();

    CaseListener(Lane lane, Results results) {
        this.lane = lane;
        this.results = results;
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        if (!test.isTest()) {
            return;
        }
        lane.caseName = name(test);
        lane.notes.clear();
        lane.ending = false;
        nodesBeforeCase = lane.nodes.size();
        portsBeforeCase = lane.ports.size();
        startMs = System.currentTimeMillis();
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        Throwable failure = result.getThrowable().orElse(null);
        if (!test.isTest() && failure == null) {
            return;
        }
        lane.caseName = name(test);
        Outcome outcome = outcome(result); // needs the nodes, which cleanUp releases
        try {
            cleanUp(test, failure);
        } catch (Exception e) {
            e.printStackTrace();
        }
        if (lane.notes.has(Notes.Kind.PANIC)) {
            outcome = new Outcome("panic", "");
        }
        String detail = (failure == null ? "" : failure + " | ") + lane.notes;
        results.add(lane.caseName, test.isTest(), outcome, (System.currentTimeMillis() - startMs) / 1000, detail);
    }

    /** Returns "class.method", with "-N" for the Nth invocation of a parameterized test. */
    private String name(TestIdentifier test) {
        String method = test.getSource().orElse(null) instanceof MethodSource source ? "." + source.getMethodName() : "";
        String lastSegment = test.getUniqueIdObject().getLastSegment().getValue();
        String invocation = lastSegment.startsWith("#") ? "-" + lastSegment.substring(1) : "";
        return lane.job.shortName() + method + invocation;
    }

    private Outcome outcome(TestExecutionResult result) {
        if (result.getStatus() == TestExecutionResult.Status.ABORTED) {
            return new Outcome("skipped", "");
        }
        return result.getThrowable().map(this::outcomeOfFailure).orElseGet(this::outcomeOfSuccess);
    }

    private Outcome outcomeOfSuccess() {
        if (!Options.ORACLE && lane.nodes.stream().noneMatch(Node::hasStarted)) {
            return new Outcome("nobroker", "");
        }
        Set<String> places = new TreeSet<>(lane.notes.subjects(Notes.Kind.ORDER));
        places.addAll(lane.notes.subjects(Notes.Kind.TEXT));
        if (places.isEmpty()) {
            return new Outcome("pass", "");
        }
        return new Outcome(lane.notes.has(Notes.Kind.ORDER) ? "order" : "text", String.join(" ", places));
    }

    private Outcome outcomeOfFailure(Throwable failure) {
        for (Notes.Kind kind : List.of(Notes.Kind.REFUSED, Notes.Kind.INTERNAL)) {
            if (lane.notes.has(kind)) {
                return new Outcome(kind.toString(), lane.notes.subjects(kind).get(0));
            }
        }
        return new Outcome("fail", Stacks.fingerprint(failure));
    }

    /** Releases the nodes of the case, and looks for panics. Only a case that failed keeps its logs. */
    private void cleanUp(TestIdentifier test, Throwable failure) throws Exception {
        if (!lane.holds("connect")) { // Connect's tests may share a cluster
            lane.release(nodesBeforeCase, portsBeforeCase);
        }
        File directory = lane.directory();
        for (File log : directory.listFiles((parent, name) -> name.endsWith(".log"))) {
            String text = new String(Files.readAllBytes(log.toPath()));
            if (text.contains("panic") || text.contains("fatal error:")) {
                lane.notes.add(Notes.Kind.PANIC, log.getName());
            }
        }
        if (failure != null) {
            try (PrintStream out = new PrintStream(new File(directory, "failure"))) {
                out.println(test.getDisplayName());
                failure.printStackTrace(out);
            }
        } else if (!lane.notes.has(Notes.Kind.PANIC)) {
            Utils.delete(directory);
        }
    }
}
