import { write } from "node:fs";

/** The end of a promise that is reserved for the exit, whose timers are late on a busy host. */
export const EXIT_MS = 400;
const LOG_MS = 50;
const STDERR = 2;

/** Ends the process, whose job has outlasted its promise, even if its event loop is blocked. */
export function exit(name: string): void {
  // The app's logger needs the event loop, and the output may be a full pipe.
  const timer = setTimeout(kill, LOG_MS);
  write(STDERR, `redleader: exiting: the task ${name} has not stopped, and another replica may lead\n`, () => {
    clearTimeout(timer);
    kill();
  });
}

function kill(): void {
  process.kill(process.pid, "SIGKILL");

  // The first process of a container cannot signal itself, but the inspector can interrupt its JavaScript.
  const { Session } = process.getBuiltinModule("node:inspector");
  const session = new Session();
  session.connectToMainThread();
  session.post("Runtime.evaluate", { expression: "process.reallyExit(1)" });
}
