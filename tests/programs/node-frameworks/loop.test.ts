import { FakeElection } from "redleader-client/testing";
import { expect, test, vi } from "vitest";

test("the loop works only while this replica leads", async () => {
  vi.useFakeTimers();
  const election = new FakeElection();
  await using leader = election.leader;
  const job = vi.fn<() => void>();
  leader.whileLeading({ name: "relay" }, job);

  await vi.advanceTimersByTimeAsync(60_000);
  expect(job).not.toHaveBeenCalled();

  election.elect();
  await vi.advanceTimersByTimeAsync(2500);
  election.depose();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(job).toHaveBeenCalledTimes(3);
});
