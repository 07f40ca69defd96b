package upstream;

import java.io.Closeable;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.requests.SaslAuthenticateRequest;
import org.apache.kafka.common.requests.SaslHandshakeRequest;

/** Accepts plaintext connections, and forwards each to a node after a PLAIN login. This replaces a principal builder. */
final class Relay implements Closeable {
    static final String PASSWORD = "x";

    private final ServerSocket listener;
    private final int nodePort;
    private final String user;

    private Relay(int port, int nodePort, String user) throws IOException {
        listener = new ServerSocket(port, 50, InetAddress.getLoopbackAddress());
        this.nodePort = nodePort;
        this.user = user;
    }

    static Relay start(int port, int nodePort, String user) throws IOException {
        Relay relay = new Relay(port, nodePort, user);
        inBackground(relay::accept);
        return relay;
    }

    @Override
    public void close() throws IOException {
        listener.close();
    }

    private void accept() throws IOException {
        while (true) {
            Socket client = listener.accept();
            inBackground(() -> forward(client));
        }
    }

    private void forward(Socket client) throws IOException {
        try (client; Socket node = new Socket("127.0.0.1", nodePort)) {
            client.setTcpNoDelay(true);
            node.setTcpNoDelay(true);
            logIn(node);
            inBackground(() -> {
                try (node) {
                    client.getInputStream().transferTo(node.getOutputStream());
                }
            });
            node.getInputStream().transferTo(client.getOutputStream());
        }
    }

    private void logIn(Socket node) throws IOException {
        Requests.send(node, new SaslHandshakeRequest.Builder(new SaslHandshakeRequestData().setMechanism("PLAIN")).build());
        byte[] credentials = ("\0" + user + "\0" + PASSWORD).getBytes();
        Requests.send(node, new SaslAuthenticateRequest.Builder(new SaslAuthenticateRequestData().setAuthBytes(credentials)).build());
    }

    private interface Task {
        void run() throws IOException;
    }

    private static void inBackground(Task task) {
        Thread thread = new Thread(() -> {
            try {
                task.run();
            } catch (Exception closed) {
                // Every task ends when one of its sockets is closed.
            }
        }, "relay");
        thread.setDaemon(true);
        thread.start();
    }
}
