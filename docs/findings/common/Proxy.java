import java.io.*;
import java.net.*;
import java.nio.ByteBuffer;

/** Forwards the frames of Kafka's protocol between clients and a node that advertises the proxy. */
final class Proxy {
    static final String ADDRESS = "127.0.0.1:19494";
    static final int BROKER = 19492, CONTROLLER = 19493, PORT = 19494;

    interface Work {
        void run() throws Exception;
    }

    interface Forwarder {
        void forward(Socket client, Socket broker);
    }

    interface Filter {
        boolean passes(ByteBuffer frame) throws Exception;
    }

    /** Starts a cluster of one node, and the proxy. */
    static void startWithNode(Forwarder forwarder) throws Exception {
        Local.firstNode(BROKER, CONTROLLER, "advertised.listeners=PLAINTEXT://" + ADDRESS);
        start(forwarder);
    }

    static void start(Forwarder forwarder) throws IOException {
        start(PORT, BROKER, forwarder);
    }

    static void start(int port, int nodePort, Forwarder forwarder) throws IOException {
        ServerSocket listener = new ServerSocket(port, 50, InetAddress.getLoopbackAddress());
        inBackground(() -> {
            while (true) {
                Socket client = listener.accept();
                try {
                    forwarder.forward(client, new Socket(InetAddress.getLoopbackAddress(), nodePort));
                } catch (ConnectException nodeIsDown) {
                    client.close();
                }
            }
        });
    }

    /** Copies frames in the background until one does not pass, then closes both connections. */
    static void copy(Socket from, Socket to, Filter filter) {
        inBackground(() -> {
            try (from; to) {
                DataInputStream in = new DataInputStream(new BufferedInputStream(from.getInputStream()));
                DataOutputStream out = new DataOutputStream(new BufferedOutputStream(to.getOutputStream()));
                while (true) {
                    byte[] frame = new byte[in.readInt()];
                    in.readFully(frame);
                    if (!filter.passes(ByteBuffer.wrap(frame))) return;
                    out.writeInt(frame.length);
                    out.write(frame);
                    out.flush();
                }
            } catch (EOFException | SocketException closed) {
                // The other side closed its connection.
            }
        });
    }

    static void inBackground(Work work) {
        Thread thread = new Thread(() -> {
            try {
                work.run();
            } catch (Exception e) {
                e.printStackTrace();
            }
        });
        thread.setDaemon(true);
        thread.start();
    }
}
