package upstream;

import java.util.List;

/**
 * One test class to run.
 *
 * @param methods a regular expression for the names of the methods to run
 * @param locks jobs that share a lock do not run side by side
 */
record Job(String className, String methods, List<String> locks) {
    /** Parses a line of the form "class[#methods] [lock...]". */
    static Job parse(String line) {
        List<String> words = List.of(line.split(" +"));
        String[] selection = words.get(0).split("#");
        return new Job(selection[0], selection.length > 1 ? selection[1] : ".*", words.subList(1, words.size()));
    }

    /** The name of the class in the results. */
    String shortName() {
        return className.replace("org.apache.kafka.", "");
    }
}
