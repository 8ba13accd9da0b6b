import { assert, assertEquals } from "@std/assert";
import { entriesFrom, LogRig, randomFrom, runMicrotasks } from "../_testing.ts";
import { SegmentedLog } from "./segmented_log.ts";

Deno.test("a power cut during recovery leaves no sync mark after lost records", async () => {
  let torn = 0;
  for (let seed = 0; seed < 200; seed++) {
    const rig = new LogRig();
    const log = await rig.open();
    await rig.clock.run(rig.disk.syncDirectory(""));
    await rig.append(log, entriesFrom(1, 3));
    // The process dies before its sync, so these records are only in the page cache.
    log.append(entriesFrom(3, 5, 1, 5_000));
    void log.perform(log.takePlan());
    await runMicrotasks();
    rig.disk = rig.disk.kill();

    void SegmentedLog.open(rig.disk, "log", { shard: 1, salt: 5 });
    await runMicrotasks();
    for (let step = 0; step < seed % 5; step++) await rig.clock.step();
    rig.disk = rig.disk.crash(randomFrom(seed));

    // A mark after lost records would make this report corruption.
    const recovered = await rig.open();
    assert(recovered.lastIndex >= 2, `seed ${seed}`);
    assertEquals(recovered.durableIndex, recovered.lastIndex);
    torn += recovered.tornTails.length;
  }
  assert(torn > 0, "no power cut tore the records");
});
