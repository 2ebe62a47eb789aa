export { Leader, type Options } from "./leader.js";
export type { Logger } from "./logger.js";
export type { Job, Task, Term } from "./task.js";
