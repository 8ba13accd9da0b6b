import { assertEquals } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import { runningShard, shardHost } from "../cluster/_testing.ts";
import { DiskShareReconciler } from "./disk_share_reconciler.ts";

Deno.test("a measurement does not forget a publish that was applied while it ran", async () => {
  const clock = new ManualClock();
  let bytesPublished = 0;
  const partition = {
    identity: { queueName: "bank.a" },
    stats: () => ({ bytesPublished }),
    storedBytes: 0,
    capture: () => [],
  };
  const machine = {
    appliedIndex: 1,
    partition: () => partition,
    partitionsInLog: () => [],
    outbox: { lanes: [] },
  };
  const policies = [{ diskQuotaBytes: 2 << 20 }];
  const host = shardHost({
    clock,
    capacity: { majorityRoom: () => 1 << 30 },
    disk: { logBytes: 0, reserveBytes: 1 << 20, measureTenant: () => 0 },
    memory: { tenants: { owners: [0], policies, statesDisk: true, of: () => 0 } },
  });
  const shard = runningShard({ machine, store: { segments: [] } });
  const reconciler = new DiskShareReconciler(shard, host);
  reconciler.check();
  await clock.advance(100);

  machine.appliedIndex++;
  const release = reconciler.hold(7, 200_000)!;
  reconciler.check();
  bytesPublished = 200_000;
  release();
  await clock.advance(100);
  assertEquals(reconciler.bytesOfTenant(0), 200_000);
});
