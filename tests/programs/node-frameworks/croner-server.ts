// The recipe for croner in an app that serves requests.

import { createServer } from "node:http";
import { hostname } from "node:os";

await import("./croner.js");
createServer((_, response) => response.end(hostname())).listen(8080);
