import { Injectable, Module, type OnModuleDestroy } from "@nestjs/common";
import { Cron, ScheduleModule } from "@nestjs/schedule";
import { Leader } from "redleader-client";
import { cleanUp, writeReport } from "./work.js";

@Injectable()
class Jobs implements OnModuleDestroy {
  constructor(private readonly leader: Leader) {}

  @Cron("*/5 * * * * *")
  async report(): Promise<void> {
    await this.leader.runIfLeading({ name: "report" }, (term) => writeReport(term.token, term.signal));
  }

  @Cron("*/2 * * * * *")
  async cleanUp(): Promise<void> {
    await this.leader.runIfLeading({ name: "clean-up", short: true }, (term) => cleanUp(term.token, term.signal));
  }

  // This hook comes before those in which Nest stops its scheduler and its server.
  async onModuleDestroy(): Promise<void> {
    await this.leader.close();
  }
}

@Module({ imports: [ScheduleModule.forRoot()], providers: [Leader, Jobs], exports: [Leader] })
export class JobsModule {}
