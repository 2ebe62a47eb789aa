export { Leader, type Logger, type Options } from "./leader.js";
export type { Job, Task, Term } from "./task.js";
