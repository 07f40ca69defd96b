package upstream;

import java.io.File;
import java.nio.file.Files;
import java.util.Collections;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.PostDiscoveryFilter;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Runs the jobs in a few lanes of one JVM. */
public final class Runner {
    private Runner() {}

    public static void main(String[] args) throws Exception {
        Results results = new Results(new File(Options.OUT, "raw.tsv"));
        Scheduler scheduler = new Scheduler(Files.readAllLines(Options.OUT.toPath().resolve("jobs")).stream().map(Job::parse).toList());
        LaneGlobals.splitStandardStreams();
        Callable<Void> worker = () -> {
            work(scheduler, results);
            return null;
        };
        Executors.newCachedThreadPool().invokeAll(Collections.nCopies(Options.LANES, worker));
        // The tests leave threads and shutdown hooks behind.
        Runtime.getRuntime().halt(0);
    }

    private static void work(Scheduler scheduler, Results results) throws InterruptedException {
        for (Job job = scheduler.acquire(); job != null; job = scheduler.acquire()) {
            try {
                run(job, results);
            } catch (Throwable failure) {
                results.addFailedJob(job, failure);
            }
            scheduler.release(job);
        }
    }

    private static void run(Job job, Results results) throws Exception {
        Lane lane = Lane.enter(job);
        PostDiscoveryFilter selectedMethods = test -> FilterResult.includedIf(
            !(test.getSource().orElse(null) instanceof MethodSource method) || method.getMethodName().matches(job.methods()));
        var request = LauncherDiscoveryRequestBuilder.request()
            .selectors(DiscoverySelectors.selectClass(job.className()))
            .filters(selectedMethods)
            .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
            .configurationParameter("junit.jupiter.params.displayname.default", "{displayName}.{argumentsWithNames}")
            .configurationParameter("junit.jupiter.execution.timeout.default", "180s")
            .build();
        LauncherFactory.create().execute(request, new CaseListener(lane, results));
        lane.release(0, 0);
    }
}
