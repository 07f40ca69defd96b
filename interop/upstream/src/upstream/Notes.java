package upstream;

import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArraySet;
import java.util.stream.Collectors;

/** What the adapter has observed during one case. Any thread may add a note. */
final class Notes {
    enum Kind {
        /** The adapter changed a setting, or had to kill a node. This does not change the outcome. */
        SETUP,
        /** kserver refused the test's settings. */
        REFUSED,
        /** The test asked for something that exists only in Kafka's JVM. */
        INTERNAL,
        /** An assertion failed only on the text of an error. */
        TEXT,
        /** An assertion failed only on the order of a list. */
        ORDER,
        /** The log of a node has a panic. */
        PANIC;

        @Override
        public String toString() {
            return name().toLowerCase(Locale.ROOT);
        }
    }

    /** The subject is the same in every run: it has no ports, ids or times. The detail may have them. */
    private record Note(Kind kind, String subject, String detail) {}

    private final Set<Note> notes = new CopyOnWriteArraySet<>();

    void add(Kind kind, String subject) {
        add(kind, subject, "");
    }

    void add(Kind kind, String subject, String detail) {
        notes.add(new Note(kind, subject, detail));
    }

    boolean has(Kind kind) {
        return !subjects(kind).isEmpty();
    }

    /** The distinct subjects of the notes of a kind, oldest first. */
    List<String> subjects(Kind kind) {
        return notes.stream().filter(note -> note.kind() == kind).map(Note::subject).distinct().toList();
    }

    void clear() {
        notes.clear();
    }

    @Override
    public String toString() {
        return notes.stream().map(note -> note.kind() + ": " + note.subject() + " " + note.detail()).collect(Collectors.joining(" | "));
    }
}
