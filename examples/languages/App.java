import java.io.IOException;
import java.net.Socket;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.regex.Pattern;

class App {
    static final HttpClient SIDECAR = HttpClient.newHttpClient();
    static final URI LEADER = URI.create(
            System.getenv().getOrDefault("REDLEADER_URL", "http://127.0.0.1:9797")).resolve("/leader?for=2s");

    /** Returns 0 unless this replica leads. On a standby, validForMs is 0. */
    static long leaderToken() throws InterruptedException {
        try {
            var request = HttpRequest.newBuilder(LEADER).timeout(Duration.ofSeconds(1)).build();
            var status = SIDECAR.send(request, BodyHandlers.ofString()).body();
            return number(status, "validForMs") >= 2000 ? number(status, "token") : 0;
        } catch (IOException error) {
            return 0;
        }
    }

    static long number(String json, String field) {
        var match = Pattern.compile("\"" + field + "\":\\s*(\\d+)").matcher(json);
        return match.find() ? Long.parseLong(match.group(1)) : 0;
    }

    public static void main(String[] args) throws IOException, InterruptedException {
        int port = Integer.parseInt(System.getenv("STORE_PORT"));
        while (true) {
            long token = leaderToken();
            if (token != 0) {
                try (var store = new Socket(System.getenv("STORE_HOST"), port)) {
                    while (leaderToken() == token) {
                        store.getOutputStream().write((token + " work\n").getBytes(StandardCharsets.UTF_8));
                        Thread.sleep(100); // a unit of work, at most 1 s
                    }
                }
            }
            Thread.sleep(100);
        }
    }
}
