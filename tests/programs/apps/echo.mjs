// The Node.js version of echo.go, with the same argument, query and log.
import { createHash } from "node:crypto";
import { createServer } from "node:http";

/**
 * @param {URLSearchParams} query
 * @param {import("node:http").ServerResponse} response
 */
function respond(query, response) {
  if (query.get("end") === "close-before-head") {
    response.destroy();
    return;
  }
  const body = Buffer.alloc(Number(query.get("size")), "0123456789abcdefg");
  const half = Math.floor(body.length / 2);
  response.statusCode = Number(query.get("status"));
  response.setHeader("Set-Cookie", ["b=2", "a=1"]);
  if (query.get("framing") === "length") {
    response.setHeader("Content-Length", body.length);
  }
  if (query.get("end") === "close-in-body") {
    response.write(body.subarray(0, half), () => response.destroy());
    return;
  }
  response.write(body.subarray(0, half));
  response.end(body.subarray(half));
}

const server = createServer((request, response) => {
  /** @param {object} fields */
  const report = (fields) => console.log(JSON.stringify({ id: request.headers["x-id"], ...fields }));
  const query = new URLSearchParams(request.url?.split("?")[1]);
  const headers = request.rawHeaders.flatMap((name, at, all) => (at % 2 === 0 ? [[name, all[at + 1]]] : []));
  report({ line: `${request.method} ${request.url} HTTP/${request.httpVersion}`, headers });
  if (query.get("end") === "early") {
    report({ body: "unread" });
    response.writeHead(413, { Connection: "close" }).end("too large");
    return;
  }
  const hash = createHash("sha256");
  request.on("data", (chunk) => hash.update(chunk));
  request.on("error", () => report({ body: "broken" }));
  request.on("end", () => {
    report({ body: hash.digest("hex") });
    respond(query, response);
  });
});

const [host, port] = process.argv[2].split(":");
server.listen(Number(port), host);
