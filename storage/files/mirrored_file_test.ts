import { assert, assertEquals, assertThrows } from "@std/assert";
import type { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import { newDisk, randomFrom } from "../_testing.ts";
import { writeCheckedFile } from "./checked_file.ts";
import { CorruptFileError } from "./errors.ts";
import { MirroredFile } from "./mirrored_file.ts";

const open = (disk: SimulatedDisk) => new MirroredFile(disk, "meta", "meta", 2);

for (const path of ["meta", "meta.copy"]) {
  Deno.test(`MirroredFile reads past a damaged ${path}, and replaces it`, async () => {
    const { disk, clock } = newDisk();
    const file = open(disk);
    await clock.run(file.write("content"));
    disk.flipBit(path, 25, 1);
    assertEquals([file.read(), file.damagedPath], ["content", path]);
    assertEquals(await clock.run(file.equalize()), [path]);
    assertEquals(disk.readFile("meta"), disk.readFile("meta.copy"));
    for (const both of ["meta", "meta.copy"]) disk.flipBit(both, 25, 1);
    assertThrows(() => file.read(), CorruptFileError);
  });
}

Deno.test("MirroredFile prefers what an earlier version wrote to its outdated copy", async () => {
  const { disk, clock } = newDisk();
  const file = open(disk);
  await clock.run(file.write("old"));
  await clock.run(writeCheckedFile(disk, "meta", "meta", 2, "new"));
  assertEquals(await clock.run(file.equalize()), []);
  disk.remove("meta");
  assertEquals(file.read(), "new");
});

Deno.test("MirroredFile leaves no outdated copy on a full disk", async () => {
  const { disk, clock } = newDisk();
  const file = open(disk);
  await clock.run(file.write("old"));
  disk.capacityBytes = disk.usedBytes + 1_100;
  await clock.run(file.write("new".repeat(300)));
  assertEquals([file.read(), disk.exists("meta.copy")], ["new".repeat(300), false]);
  assertEquals(await clock.run(file.equalize()), []);
});

Deno.test("MirroredFile keeps a completed write through a crash and the loss of either file", async () => {
  for (let seed = 0; seed < 200; seed++) {
    const { disk, clock } = newDisk();
    await clock.run(open(disk).write("old"));
    let isComplete = false;
    const writing = open(disk).write("new").then(() => isComplete = true);
    for (let step = 0; step < seed % 6 && !isComplete; step++) await clock.step();
    if (seed % 6 === 5) await clock.run(writing);
    const after = disk.crash(randomFrom(seed));
    after.remove(seed % 12 < 6 ? "meta" : "meta.copy");
    const content = open(after).read();
    assert(content === "new" || content === "old" && !isComplete);
  }
});
