package redleader;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.net.URISyntaxException;

/// The real sidecar. It uses no `java.net.http.HttpClient`, whose only selector thread a full heap ends for good.
record HttpSidecar(URI address) implements Sidecar {
    private static final String DEFAULT_ADDRESS = "http://127.0.0.1:9797";
    private static final int TIMEOUT_MS = 1000;
    /// An idle stream gets a comment every 15 s.
    private static final int STREAM_TIMEOUT_MS = 30_000;
    private static final int MAX_RESPONSE_BYTES = 1 << 20;

    /// Returns the sidecar at this address, or at the default one if the text is blank.
    static HttpSidecar at(String text) {
        var trimmed = text.isBlank() ? DEFAULT_ADDRESS : text.strip().replaceFirst("/+$", "");
        try {
            var address = new URI(trimmed);
            var bare = new URI("http", null, address.getHost(), address.getPort(), null, null, null);
            if (address.equals(bare) && address.getPort() <= 65_535) {
                return new HttpSidecar(address);
            }
        } catch (URISyntaxException _) {
            // Neither the value nor the parser's error is quoted, because it may be a Redis URL with a password.
        }
        throw new IllegalArgumentException(
                "REDLEADER_URL or the Leader's URI must be the sidecar's address without a path, such as "
                        + DEFAULT_ADDRESS);
    }

    @Override
    public Answer ask(String query) throws IOException {
        // The validity counts from before the request, which may be slow.
        long sentAt = Clock.now();
        try (var body = send("GET", "/leader", query, TIMEOUT_MS)) {
            return Answer.parse(new String(body.readNBytes(MAX_RESPONSE_BYTES), UTF_8), sentAt);
        }
    }

    @Override
    public void reportDone(String query) throws IOException {
        send("POST", "/leader/done", query, TIMEOUT_MS).close();
    }

    @Override
    public void follow(Runnable onEvent) throws IOException {
        var body = send("GET", "/leader/stream", "for=0s", STREAM_TIMEOUT_MS);
        try (var lines = new BufferedReader(new InputStreamReader(body, UTF_8))) {
            for (var line = lines.readLine(); line != null; line = lines.readLine()) {
                if (line.startsWith("data:")) {
                    onEvent.run();
                }
            }
        }
    }

    /// Returns the body of a successful response.
    private InputStream send(String method, String path, String query, int timeoutMs) throws IOException {
        // A proxy cannot reach the sidecar's loopback address.
        var connection = (HttpURLConnection) address.resolve(path + "?" + query).toURL().openConnection(Proxy.NO_PROXY);
        connection.setRequestMethod(method);
        connection.setInstanceFollowRedirects(false);
        connection.setUseCaches(false);
        connection.setConnectTimeout(TIMEOUT_MS);
        connection.setReadTimeout(timeoutMs);

        // The JDK's own error for a status quotes the URL, which has the secret of a promise.
        int status = connection.getResponseCode();
        if (status != HttpURLConnection.HTTP_OK && status != HttpURLConnection.HTTP_NO_CONTENT) {
            connection.disconnect();
            throw new Rejected(path, status);
        }
        return connection.getInputStream();
    }
}
