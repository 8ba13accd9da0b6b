import { assertEquals } from "@std/assert";
import { LaneScheduler } from "./lane_scheduler.ts";

Deno.test("transfers that hang on one shard leave the slots of the others free", async () => {
  const scheduler = new LaneScheduler(({ partition }) => partition);
  const lane = (queue: string, shard: number) => ({ queue, partition: shard });
  for (let at = 0; at < 100; at++) scheduler.add(lane(`stalled-${at}`, 0));
  scheduler.add(lane("healthy", 1));
  scheduler.add(lane("healthy", 1));
  const hanging = Promise.withResolvers<void>();
  const start = () =>
    Array.from(scheduler.take(), (target) => {
      void scheduler.run(target, () => hanging.promise);
      return target.queue;
    });
  assertEquals(start().slice(31), ["stalled-31", "healthy"]);
  assertEquals(start(), []);

  hanging.resolve();
  await new Promise((resolve) => setTimeout(resolve));
  scheduler.remove(lane("stalled-0", 0));
  scheduler.add(lane("stalled-0", 0));
  const waiting = Array.from(scheduler.take(), ({ queue }) => queue);
  assertEquals([waiting.length, waiting[0], waiting.at(-1)], [69, "stalled-32", "stalled-0"]);
});

Deno.test("a tenant's lane does not wait behind the many lanes of another", () => {
  const scheduler = new LaneScheduler(() => 0);
  for (let at = 0; at < 1_000; at++) scheduler.add({ queue: `shop-${at}`, partition: 0 }, 0);
  scheduler.add({ queue: "bank", partition: 0 }, 1);
  const first = scheduler.take().take(3).map(({ queue }) => queue).toArray();
  assertEquals(first, ["shop-0", "bank", "shop-1"]);
});
