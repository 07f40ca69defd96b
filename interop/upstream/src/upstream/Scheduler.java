package upstream;

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/** Hands out the jobs in order, but passes over a job while another holds one of its locks. */
final class Scheduler {
    private final List<Job> waiting;
    private final Set<String> heldLocks = new HashSet<>();

    Scheduler(List<Job> jobs) {
        waiting = new ArrayList<>(jobs);
    }

    /** Waits for a job whose locks are free, and takes them. Returns null when no job is left. */
    synchronized Job acquire() throws InterruptedException {
        while (!waiting.isEmpty()) {
            for (Job job : waiting) {
                if (Collections.disjoint(job.locks(), heldLocks)) {
                    waiting.remove(job);
                    heldLocks.addAll(job.locks());
                    return job;
                }
            }
            wait();
        }
        return null;
    }

    synchronized void release(Job job) {
        heldLocks.removeAll(job.locks());
        notifyAll();
    }
}
