// Child processes, free ports and waiting.

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, openSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";

/** Returns an environment variable that scripts/dashboards sets. */
export function setting(name: string): string {
  const value = process.env[name];
  if (!value) throw new Error(`${name} is not set: run make dashboards`);
  return value;
}

/** The working directory of all children, which also holds their logs and the screenshots. */
export const output = setting("REDLEADER_OUTPUT");
mkdirSync(output, { recursive: true });

/** Starts a child that the kernel kills when this process ends, for whatever reason. */
export function start(name: string, command: string[], env: Record<string, string> = {}): ChildProcess {
  const log = openSync(`${output}/${name}.log`, "a");
  const child = spawn("setpriv", ["--pdeathsig", "KILL", ...command], {
    cwd: output,
    env: { PATH: process.env.PATH, ...env },
    stdio: ["ignore", log, log],
  });
  child.unref();
  return child;
}

/** Returns a command that first runs a shell script in a mount namespace of its own. */
export function withMounts(script: string, command: string[]): string[] {
  return ["unshare", "--map-root-user", "--mount", "sh", "-c", `${script} && exec "$@"`, "sh", ...command];
}

/** Runs a command to its end, and returns its output. */
export async function run(program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args, { cwd: output, env: { PATH: process.env.PATH } })).stdout;
}

const taken = new Set<number>();

export async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  if (taken.has(port)) return freePort();
  taken.add(port);
  return port;
}

/** Polls until `probe` returns a truthy value without throwing. */
export async function eventually<T>(what: string, seconds: number, probe: () => T | Promise<T>) {
  const deadline = Date.now() + seconds * 1000;
  let cause: unknown;
  while (Date.now() < deadline) {
    try {
      const value = await probe();
      if (value) return value;
    } catch (error) {
      cause = error;
    }
    await setTimeout(250);
  }
  throw new Error(`not within ${seconds} s: ${what}`, { cause });
}
