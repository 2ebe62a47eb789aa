// Uploads a file on a kept connection, and prints the response's status. Usage: upload.mjs URL FILE length|chunked
import { createReadStream, statSync } from "node:fs";
import { Agent, request } from "node:http";

const [url, file, framing] = process.argv.slice(2);
const headers = framing === "length" ? { "Content-Length": statSync(file).size } : {};
const upload = request(url, { method: "PUT", headers, agent: new Agent({ keepAlive: true }) }, (response) => {
  console.log(response.statusCode);
  response.resume();
});
// `pipe` would stall, because a request emits no `drain` after its response.
for await (const part of createReadStream(file)) {
  await new Promise((resolve) => upload.write(part, resolve));
}
upload.end();
