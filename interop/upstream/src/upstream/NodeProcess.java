package upstream;

import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.net.Socket;
import java.nio.file.Files;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** The kserver process of a node, and its HTTP listener. */
final class NodeProcess {
    private static final int MAX_BIND_RETRIES = 5;

    private final Node node;
    private volatile Process process;
    private int metricsPort;

    NodeProcess(Node node) {
        this.node = node;
    }

    /** Chooses the port of the HTTP listener for the next start. */
    int newMetricsPort() {
        metricsPort = Ports.acquire();
        return metricsPort;
    }

    boolean isAlive() {
        return process != null && process.isAlive();
    }

    /** Starts kserver, and waits for it. Kafka ignores unknown keys and kserver refuses them, so they are removed from settings. */
    void start(Map<String, String> settings) throws Exception {
        File configFile = new File(node.lane.directory(), node.id() + ".properties");
        File log = new File(node.lane.directory(), node.id() + ".log");
        for (int attempt = 0; ; attempt++) {
            int logStart = (int) log.length();
            launch(settings, configFile, log);
            if (isAlive()) {
                return;
            }
            byte[] wholeLog = Files.readAllBytes(log.toPath());
            String output = new String(wholeLog, logStart, wholeLog.length - logStart);
            if (output.contains("in use") && attempt < MAX_BIND_RETRIES) {
                continue; // a child of this JVM may hold the harness's socket for a moment
            }
            List<String> unknownKeys = settings.keySet().stream().filter(key -> reportsUnknown(output, key)).toList();
            if (unknownKeys.isEmpty()) {
                node.stop();
                noteRefusal(output.replace(configFile.getPath(), "FILE"));
                throw new IllegalStateException("kserver did not start");
            }
            node.lane.notes.add(Notes.Kind.SETUP, "dropped " + unknownKeys);
            settings.keySet().removeAll(unknownKeys);
        }
    }

    /** Returns when the new process is ready or has exited. */
    private void launch(Map<String, String> settings, File configFile, File log) throws Exception {
        Properties properties = new Properties();
        properties.putAll(settings);
        try (OutputStream out = new FileOutputStream(configFile)) {
            properties.store(out, null);
        }
        process = new ProcessBuilder("setsid", Options.KSERVER, "--config", configFile.getPath())
            .redirectErrorStream(true)
            .redirectOutput(ProcessBuilder.Redirect.appendTo(log))
            .start();
        // One of several controllers cannot be ready alone, and a test may start them one by one.
        String probe = node.isBroker || node.voters().size() == 1 ? "/readyz" : "/livez";
        Wait.until("the start of node " + node.id(), () -> !isAlive() || get(probe) != null);
    }

    private static boolean reportsUnknown(String output, String key) {
        return output.lines()
            .filter(line -> line.matches("(?i).*unknown (key|setting|config).*"))
            .map(line -> line.replaceAll("did you mean.*", ""))
            .anyMatch(line -> line.matches(".*[ \"]" + Pattern.quote(key) + "([ \":=;].*)?"));
    }

    private void noteRefusal(String output) {
        String error = output.lines()
            .filter(line -> !line.matches(".*level=(INFO|WARN).*"))
            .collect(Collectors.joining(" "))
            .replaceAll("kserver: |FILE:\\d+: ", "");
        // The error begins with the refused key, if there is one.
        String subject = error.split("[=:]", 2)[0].replaceAll("\\d+", "N");
        node.lane.notes.add(Notes.Kind.REFUSED, subject, "(" + error + ")");
    }

    /** Ends the process, by a controlled shutdown unless forcibly is set, and waits for it. */
    void stop(boolean forcibly) throws InterruptedException {
        if (!isAlive()) {
            return;
        }
        if (forcibly) {
            process.destroyForcibly();
        } else {
            process.destroy();
        }
        if (!process.waitFor(60, TimeUnit.SECONDS)) {
            node.lane.notes.add(Notes.Kind.SETUP, "node " + node.id() + " did not stop");
            process.destroyForcibly().waitFor();
        }
    }

    /** Sends SIGKILL, and does not wait. */
    void kill() {
        if (process != null) {
            process.destroyForcibly();
        }
    }

    /** Returns the value of a series, given with its labels, or -1 if the process does not report it. */
    long metric(String series) {
        String page = String.valueOf(get("/metrics"));
        String prefix = "\n" + series + " ";
        int start = page.indexOf(prefix);
        if (start < 0) {
            return -1;
        }
        return (long) Double.parseDouble(page.substring(start + prefix.length(), page.indexOf('\n', start + 1)));
    }

    /** Returns the whole HTTP response if its status is 200, and null otherwise. */
    private String get(String path) {
        try (Socket socket = new Socket("127.0.0.1", metricsPort)) {
            socket.setSoTimeout(10_000);
            socket.getOutputStream().write(("GET " + path + " HTTP/1.0\r\nHost: localhost\r\n\r\n").getBytes());
            String response = new String(socket.getInputStream().readAllBytes());
            return response.startsWith("200", "HTTP/1.0 ".length()) ? response : null;
        } catch (IOException notListening) {
            return null;
        }
    }
}
