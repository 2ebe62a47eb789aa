// The Node.js version of server.go, with the same arguments, answers and log. Like most handlers, it keeps working when
// its connection closes.
//
// Usage: server.mjs [IP:PORT [h2c | tls CERTIFICATE KEY]], for HTTP/2 without TLS, or HTTP/1.1 over TLS 1.3.
// With answer=chunks or answer=events in the query, it sends the response head before the work, and progress during it.
// It also accepts WebSocket connections, and sends nothing on them.
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import * as http from "node:http";
import * as http2 from "node:http2";
import * as https from "node:https";
import { finished } from "node:stream";

const PROGRESS_INTERVAL_MS = 100;
/** The constant of RFC 6455 from which a server derives its answer to the handshake. */
const WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/**
 * @param {http.IncomingMessage | http2.Http2ServerRequest} request
 * @param {import("node:stream").Writable & { setHeader(name: string, value: string): unknown }} response
 */
function handle(request, response) {
  const query = new URL(request.url ?? "/", "http://app").searchParams;
  const id = query.get("id");
  if (!id) {
    response.end();
    return;
  }
  const token = request.headers["redleader-token"] ?? "0";
  console.log(`start ${id} ${token} ${Date.now() * 1000}`);
  let size = 0;
  request.on("data", (chunk) => (size += chunk.length));
  finished(/** @type {import("node:stream").Readable} */ (request), () => {
    /** @type {NodeJS.Timeout | undefined} */
    let progress;
    if (query.has("answer")) {
      response.setHeader("Content-Type", query.get("answer") === "events" ? "text/event-stream" : "text/plain");
      const report = () => response.write("data: working\n\n");
      report();
      progress = setInterval(report, PROGRESS_INTERVAL_MS);
    }
    setTimeout(() => {
      clearInterval(progress);
      console.log(`end ${id} ${token} ${Date.now() * 1000}`);
      response.end(`${id} ${size}`);
    }, Number(query.get("ms")));
  });
}

/**
 * @param {http.IncomingMessage} request
 * @param {import("node:stream").Duplex} socket
 */
function acceptWebSocket(request, socket) {
  const accept = createHash("sha1").update(`${request.headers["sec-websocket-key"]}${WEBSOCKET_GUID}`).digest("base64");
  socket.on("error", () => socket.destroy());
  socket.write("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n");
  socket.write(`Sec-WebSocket-Accept: ${accept}\r\n\r\n`);
}

/** @param {string[]} words */
function createServer([transport, certificate, key]) {
  if (transport === "h2c") {
    return http2.createServer(handle);
  }
  if (transport === "tls") {
    const files = { cert: readFileSync(certificate), key: readFileSync(key) };
    return https.createServer({ ...files, minVersion: "TLSv1.3" }, handle);
  }
  return http.createServer(handle).on("upgrade", acceptWebSocket);
}

// As PID 1 of a container, Node.js would ignore the signal.
process.on("SIGTERM", () => process.exit(143));
const [host, port] = process.argv[2]?.split(/:(?=\d+$)/) ?? [];
createServer(process.argv.slice(3)).listen(Number(port ?? process.env.PORT ?? 8080), host || undefined);
