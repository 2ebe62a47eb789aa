// The Node.js version of server.go, with the same arguments, answers and log.
import { createServer } from "node:http";
import { finished } from "node:stream";

const server = createServer((request, response) => {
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
  finished(request, () => {
    setTimeout(() => {
      console.log(`end ${id} ${token} ${Date.now() * 1000}`);
      response.end(`${id} ${size}`);
    }, Number(query.get("ms")));
  });
});

// As PID 1 of a container, Node.js would ignore the signal.
process.on("SIGTERM", () => process.exit(143));
const [host, port] = process.argv[2]?.split(/:(?=\d+$)/) ?? [];
server.listen(Number(port ?? process.env.PORT ?? 8080), host || undefined);
