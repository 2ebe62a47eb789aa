// The Node.js version of `app call` in tests/programs/proxy-app.
// Usage: client.cjs keep|cancel|expire|unpadded ADDRESS…
// With `expire`, one more caller makes calls that have a deadline of 0.5 s and take 1.2 s.
// With `unpadded`, no call has large metadata.
// It is a CommonJS module, because only `require` finds a library through NODE_PATH.
const { setTimeout: pause } = require("node:timers/promises");
const grpc = require("@grpc/grpc-js");

const [mode, ...addresses] = process.argv.slice(2);

/**
 * Makes one call, and returns its outcome.
 * @param {import("@grpc/grpc-js").Client} client
 * @param {string} id
 * @param {number} count
 * @param {boolean} isCancelled
 * @returns {Promise<string>}
 */
function call(client, id, count, isCancelled) {
  const padding = count % 5 === 0 && mode !== "unpadded" ? "~".repeat(20_000) : "";
  const request = `${id} ${isCancelled ? 300 : (count * 7) % 21} ${count % 7 === 0 ? "x".repeat(100_000) : ""}`;
  const metadata = new grpc.Metadata();
  metadata.set("padding", padding);
  const options = { deadline: Date.now() + 30_000 };
  return new Promise((resolve) => {
    /** @type {string | undefined} */
    let answer;
    /** @type {(error: unknown, value?: string) => void} */
    const keep = (_error, value) => {
      answer = value;
    };
    const started = client.makeUnaryRequest("/test.Worker/Work", Buffer.from, String, request, metadata, options, keep);
    started.on("status", (/** @type {import("@grpc/grpc-js").StatusObject} */ status) => {
      const isAnswered = answer === id && status.metadata.get("padding").join("") === padding;
      const isExpected = isAnswered || (isCancelled && status.details === "Cancelled on client");
      resolve(isExpected ? "200 " : `0 ${status.code} ${JSON.stringify(status.details)}`);
    });
    if (isCancelled) setTimeout(() => started.cancel(), 20);
  });
}

/**
 * @param {import("@grpc/grpc-js").Client} client
 * @param {string} caller
 * @param {boolean} cancels
 */
async function callRepeatedly(client, caller, cancels) {
  for (let count = 1; ; count++) {
    const isCancelled = cancels && count % 2 === 0;
    const id = `${caller}${isCancelled ? ".cancelled" : ""}-${count}-${Date.now() * 1000}`;
    console.log(`${id} ${await call(client, id, count, isCancelled)}`);
    await pause(10);
  }
}

/**
 * @param {import("@grpc/grpc-js").Client} client
 * @param {string} caller
 */
async function expireRepeatedly(client, caller) {
  for (let count = 1; ; count++) {
    const id = `${caller}.expiring-${count}-${Date.now() * 1000}`;
    // On one host, the client's cancellation usually comes before the server's trailers. In half of the calls, only the
    // server therefore enforces the deadline, as it appears to if the client is far away.
    const isDistant = count % 16 < 8;
    const options = isDistant ? {} : { deadline: Date.now() + 500 };
    const metadata = new grpc.Metadata();
    if (isDistant) metadata.set("grpc-timeout", "500m");
    /** @type {import("@grpc/grpc-js").ServiceError | null} */
    const error = await new Promise((resolve) => {
      client.makeUnaryRequest("/test.Worker/Work", Buffer.from, String, `${id} 1200 `, metadata, options, resolve);
    });
    const isExpected = !error || error.code === grpc.status.DEADLINE_EXCEEDED;
    console.log(`${id} ${isExpected ? "200 " : `0 ${error.code} ${JSON.stringify(error.details)}`}`);
    await pause(10);
  }
}

for (const [route, address] of addresses.entries()) {
  const client = new grpc.Client(address, grpc.credentials.createInsecure(), { "grpc.enable_http_proxy": 0 });
  for (const caller of [0, 1, 2]) {
    callRepeatedly(client, `node.${route}.${caller}`, mode === "cancel" && caller === 0);
  }
  if (mode === "expire" && route === 0) expireRepeatedly(client, "node.0.3");
}
