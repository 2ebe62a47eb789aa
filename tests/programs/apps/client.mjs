// The Node.js version of client.go, with one caller that keeps its connection.
import { setTimeout } from "node:timers/promises";

const [url, longest] = process.argv.slice(2);
for (let number = 1; ; number++) {
  const size = number % 10 === 0 ? 300_000 : 100;
  const id = `node.kept-${number}-${Date.now() * 1000}`;
  const options = { method: "POST", body: new Uint8Array(size), signal: AbortSignal.timeout(30_000) };
  try {
    const response = await fetch(`${url}/?ms=${(number * 7) % (Number(longest) + 1)}&id=${id}`, options);
    const answer = await response.text();
    console.log(`${id} ${response.status} ${answer === `${id} ${size}` ? "" : JSON.stringify(answer)}`);
  } catch (error) {
    console.log(`${id} 0 ${error} ${error instanceof Error ? error.cause : ""}`);
  }
  await setTimeout(20);
}
