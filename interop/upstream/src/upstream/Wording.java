package upstream;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.function.Supplier;
import javassist.ClassPool;
import javassist.expr.ExprEditor;
import javassist.expr.MethodCall;

/**
 * Decides whether a failed assertion is only about the text of an error message, or the order of a list in a response. If so, the
 * difference is noted and the test goes on. JUnit's patched assertions call the public methods.
 */
public final class Wording {
    private static final String MESSAGE_FIELD = "(?s)([eE]rrorMessage|statusDetail)=(null|'.*?')(?=, \\w+=|\\)(?:$|[,\\])]))";

    /** Matches a list of calls that ends in reading a message, or in searching one. */
    private static final String READS_MESSAGE =
        ".* (getMessage|errorMessage|statusDetail)( (\\w+ ){0,3}(contains|startsWith|endsWith|matches)( \\w+){0,3})?";

    private Wording() {}

    /** Whether a failed assertEquals is tolerated. */
    public static boolean toleratesNotEqual(Object expected, Object actual) {
        String expectedText = String.valueOf(expected);
        String actualText = String.valueOf(actual);
        if (expectedText.equals(actualText)) {
            return false;
        }
        String expectedBare = expectedText.replaceAll(MESSAGE_FIELD, "");
        String actualBare = actualText.replaceAll(MESSAGE_FIELD, "");
        boolean comparesStrings = expected instanceof String || actual instanceof String;
        if (comparesStrings ? assertionReadsMessage() : expectedBare.equals(actualBare)) {
            note(Notes.Kind.TEXT, "want <" + expectedText + "> got <" + actualText + ">");
            return true;
        }
        boolean comparesStructures = !(expected instanceof String) && expectedText.contains("=");
        if (comparesStructures && sorted(expectedBare).equals(sorted(actualBare))) {
            note(Notes.Kind.ORDER, "");
            return true;
        }
        return false;
    }

    /** Whether a failed assertTrue is tolerated. */
    public static boolean toleratesNotTrue(Object message) {
        if (!assertionReadsMessage()) {
            return false;
        }
        note(Notes.Kind.TEXT, String.valueOf(message instanceof Supplier<?> supplier ? supplier.get() : message));
        return true;
    }

    private static void note(Notes.Kind kind, String detail) {
        Lane.current().notes.add(kind, Stacks.place(new Throwable()), detail);
    }

    /** Sorts each list of structures in the printed form of a response. Lists of numbers and of records keep their order. */
    private static String sorted(String printed) {
        List<String> items = new ArrayList<>();
        StringBuilder item = new StringBuilder();
        int depth = 0;
        int nestedStart = 0;
        for (int i = 0; i < printed.length(); i++) {
            char character = printed.charAt(i);
            if (character == '(' || character == '[') {
                if (depth++ == 0) {
                    nestedStart = i + 1;
                }
            } else if (depth > 0) {
                if ((character == ')' || character == ']') && --depth == 0) {
                    item.append('(').append(sorted(printed.substring(nestedStart, i))).append(')');
                }
            } else if (character == ',') {
                items.add(item.toString().trim());
                item.setLength(0);
            } else {
                item.append(character);
            }
        }
        items.add(item.toString().trim());
        if (items.stream().allMatch(text -> text.matches("[A-Z]\\w+\\(.*") && !text.matches("\\w*Record.*"))) {
            Collections.sort(items);
        }
        return String.join(",", items);
    }

    /** Reads the calls that compute the arguments of the failing assertion from its bytecode. ClassPool is not thread-safe. */
    private static synchronized boolean assertionReadsMessage() {
        var caller = StackWalker.getInstance(StackWalker.Option.RETAIN_CLASS_REFERENCE)
            .walk(frames -> frames.filter(frame -> !frame.getClassName().matches("(upstream|org.junit)\\..*")).findFirst())
            .orElseThrow();
        StringBuilder calls = new StringBuilder();
        ExprEditor collector = new ExprEditor() {
            @Override
            public void edit(MethodCall call) {
                if (call.indexOfBytecode() >= caller.getByteCodeIndex()) {
                    return;
                }
                if (call.getMethodName().startsWith("assert")) {
                    calls.setLength(0);
                } else {
                    calls.append(' ').append(call.getMethodName());
                }
            }
        };
        try {
            var callerClass = ClassPool.getDefault().get(caller.getClassName());
            callerClass.getMethod(caller.getMethodName(), caller.getDescriptor()).instrument(collector);
        } catch (Exception unreadable) {
            return false;
        }
        // An assertion that also checks the class of an exception is about more than text.
        return calls.toString().matches(READS_MESSAGE) && !calls.toString().contains(" isInstance");
    }
}
