// The recipe for NestJS in an app that serves requests on PORT.

import { hostname } from "node:os";

import { Controller, Get, Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";

import { JobsModule } from "./jobs.module.js";

@Controller()
class Pages {
  @Get(["/", "/ready"])
  name(): string {
    return hostname();
  }
}

@Module({ imports: [JobsModule], controllers: [Pages] })
class AppModule {}

// Nest logs to the standard output, which has only the executions.
const app = await NestFactory.create(AppModule, { logger: ["error"] });
app.enableShutdownHooks();
await app.listen(Number(process.env.PORT ?? 8080), process.env.HOST ?? "0.0.0.0");
