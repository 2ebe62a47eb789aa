/** The destination of the client's messages, such as `console`. */
export interface Logger {
  warn(message: string): void;
  error(message: string, error: unknown): void;
}
