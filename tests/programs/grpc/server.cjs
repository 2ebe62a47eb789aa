// The grpc-js version of server.py. Usage: server.cjs ADDRESS
const { setTimeout: pause } = require("node:timers/promises");
const grpc = require("@grpc/grpc-js");

/** @type {import("@grpc/grpc-js").handleUnaryCall<string, string>} */
const work = async (call, respond) => {
  const [id, milliseconds] = call.request.split(" ");
  const elapsed = id.includes(".expiring") ? Date.now() - Number(id.split("-").at(-1)) / 1000 : 0;
  console.log(`start ${id} 0 ${Date.now() * 1000}`);
  await pause(Math.max(0, Number(milliseconds) - elapsed));
  console.log(`end ${id} 0 ${Date.now() * 1000}`);
  const trailers = new grpc.Metadata();
  trailers.set("padding", call.metadata.get("padding").join(""));
  respond(null, id, trailers);
};

const server = new grpc.Server();
server.register("/test.Worker/Work", work, (/** @type {string} */ id) => Buffer.from(id), String, "unary");
server.bindAsync(process.argv[2], grpc.ServerCredentials.createInsecure(), (error) => {
  if (error) throw error;
});
