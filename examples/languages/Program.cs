using System.Net.Http.Json;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;

var sidecarUrl = Environment.GetEnvironmentVariable("REDLEADER_URL") ?? "http://127.0.0.1:9797";
var leader = new Uri(new Uri(sidecarUrl), "/leader?for=2s");
using var sidecar = new HttpClient(new HttpClientHandler { UseProxy = false }) { Timeout = TimeSpan.FromSeconds(1) };
var warnedAt = new Dictionary<string, long>();

while (true)
{
    if (await LeaderToken() is long token)
    {
        using var store = new TcpClient(Variable("STORE_HOST"), int.Parse(Variable("STORE_PORT")));
        while (await LeaderToken() == token)
        {
            await store.GetStream().WriteAsync(Encoding.UTF8.GetBytes($"{token} work\n"));
            await Task.Delay(100); // a unit of work, at most 1 s
        }
    }
    await Task.Delay(100);
}

async Task<long?> LeaderToken()
{
    try
    {
        var status = await sidecar.GetFromJsonAsync<Status>(leader);
        if (status is { Leading: true, ValidForMs: < 2000 })
        {
            Warn("the lock has only {0} ms left. Raise the sidecar's TTL to at least 4 s", status.ValidForMs);
        }
        return status is { Leading: true, ValidForMs: >= 2000 } ? status.Token : null;
    }
    catch (Exception error) when (error is HttpRequestException or IOException or SocketException
        or OperationCanceledException or JsonException)
    {
        Warn("no redleader sidecar answers, so no work runs. Start it, or correct REDLEADER_URL: {0}", error.Message);
        return null;
    }
}

// Logs each format at most once a minute.
void Warn(string format, object detail)
{
    if (!warnedAt.TryGetValue(format, out var last) || Environment.TickCount64 - last >= 60_000)
    {
        warnedAt[format] = Environment.TickCount64;
        Console.Error.WriteLine(format, detail);
    }
}

static string Variable(string name) =>
    Environment.GetEnvironmentVariable(name) ?? throw new InvalidOperationException($"{name} is not set");

record Status(bool Leading, long ValidForMs, long? Token);
