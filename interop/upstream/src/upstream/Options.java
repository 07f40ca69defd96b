package upstream;

import java.io.File;

/** The options of a run, which run.sh passes as system properties. */
public final class Options {
    /** Whether the tests run on Kafka's own brokers. Patched code reads this field. */
    public static final boolean ORACLE = Boolean.getBoolean("upstream.oracle");

    /** How many classes run at once. Kafka's own brokers share JVM-wide state, so they get one lane. */
    static final int LANES = ORACLE ? 1 : Integer.getInteger("upstream.lanes", 1);

    /** A regular expression for the layouts of nodes that run, where a test has several. */
    static final String LAYOUT = System.getProperty("upstream.layout");

    static final String KSERVER = System.getProperty("upstream.kserver");

    /** The directory that has the file "jobs", and receives the results and the logs. */
    static final File OUT = new File(System.getProperty("upstream.out"));

    private Options() {}
}
