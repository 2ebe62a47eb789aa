// A replica's app: a web server that can fail its readiness probe, or close its port.

import { createServer } from "node:http";
import { freePort } from "./processes";

export type AppState = "ready" | "failing" | "closed";

export class App {
  state: AppState = "closed";
  private readonly server = createServer((_, response) =>
    response.writeHead(this.state === "ready" ? 200 : 503, { Connection: "close" }).end(),
  );

  private constructor(private readonly port: number) {}

  static async start(state: AppState = "ready"): Promise<App> {
    const app = new App(await freePort());
    app.set(state);
    return app;
  }

  set(state: AppState) {
    if (this.state === "closed" && state !== "closed") this.server.listen(this.port, "127.0.0.1").unref();
    if (this.state !== "closed" && state === "closed") this.server.close();
    this.state = state;
  }

  /** Returns the flags that the chart gives the sidecar of such an app. */
  flags(): string[] {
    return [`--app-detect=${this.port}`, `--app-readiness-probe=${JSON.stringify({ httpGet: { port: this.port } })}`];
  }
}
