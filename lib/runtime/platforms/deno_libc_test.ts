import { assert, assertEquals } from "@std/assert";
import { statfsSync } from "node:fs";
import "../../../tests/load_libc.ts";
import { capacityOf, giveBackMemory } from "./deno_libc.ts";

/** A test that needs the C library of Linux. */
function linuxTest(name: string, body: (path: string) => void): void {
  Deno.test({
    name,
    ignore: Deno.build.os !== "linux",
    fn() {
      const path = Deno.makeTempFileSync({ prefix: "flowmq-test-" });
      try {
        body(path);
      } finally {
        Deno.removeSync(path);
      }
    },
  });
}

linuxTest("capacityOf() agrees with Deno", (path) => {
  const { bfree, bavail, files, ffree } = statfsSync(path);
  const room = capacityOf(path);
  // Compare approximately, because other processes write to the disk meanwhile.
  const near = (value: number, other: number) => Math.abs(value - other) <= 0.1 * other;
  assert(room.blockBytes >= 512 && room.freeBlocks <= bfree * 1.1);
  assert(near(room.freeBlocks, bavail) && near(room.freeFiles, ffree));
  assertEquals(room.files, files);
});

linuxTest("giveBackMemory() releases freed memory between live blocks", () => {
  const blocks = Array.from({ length: 1_000 }, () => new Uint8Array(64 << 10).fill(1).buffer);
  // Allocated after the other blocks, so that the allocator cannot return their memory by shrinking
  // the heap.
  const last = new Uint8Array(64 << 10).fill(1);
  for (const block of blocks) block.transfer(0);
  const before = Deno.memoryUsage().rss;
  giveBackMemory();
  const givenBack = before - Deno.memoryUsage().rss;
  assert(givenBack > 32 << 20, `${givenBack} bytes`);
  assertEquals(last[0], 1);
});
