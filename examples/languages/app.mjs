import { connect } from "node:net";
import { setTimeout } from "node:timers/promises";

const leader = new URL("/leader?for=2s", process.env.REDLEADER_URL ?? "http://127.0.0.1:9797");

/** @returns {Promise<number | null>} The fencing token, which is below 2^53 and therefore exact. */
async function leaderToken() {
  try {
    const response = await fetch(leader, { signal: AbortSignal.timeout(1000) });
    const status = /** @type {{ leading: boolean, validForMs: number, token: number }} */ (await response.json());
    return status.leading && status.validForMs >= 2000 ? status.token : null;
  } catch {
    return null;
  }
}

while (true) {
  const token = await leaderToken();
  if (token !== null) {
    const store = connect(Number(process.env.STORE_PORT), process.env.STORE_HOST);
    while ((await leaderToken()) === token) {
      store.write(`${token} work\n`);
      await setTimeout(100); // a unit of work, at most 1 s
    }
    store.destroy(); // unlike end(), it drops writes that are still queued
  }
  await setTimeout(100);
}
