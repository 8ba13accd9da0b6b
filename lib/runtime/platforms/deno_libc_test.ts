import { assert, assertEquals } from "@std/assert";
import { statfsSync } from "node:fs";
import "../../../tests/load_libc.ts";
import { capacityOf, giveBackMemory, tryLock } from "./deno_libc.ts";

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

const inodeOf = (path: string) => Deno.statSync(path).ino;

linuxTest(
  "tryLock() of libc and of Deno exclude each other and never block",
  (path) => {
    const inode = inodeOf(path);
    const release = tryLock(path, inode, true);
    using file = Deno.openSync(path, { read: true, write: true });
    assertEquals([file.tryLockSync(true), file.tryLockSync(false)], [false, false]);
    assertEquals(tryLock(path, inode, false), undefined);
    release!();
    assert(file.tryLockSync(false));
    assertEquals(tryLock(path, inode, true), undefined);
    tryLock(path, inode, false)!();
  },
);

linuxTest("tryLock() does not lock a different file that now has the same path", (path) => {
  const inode = inodeOf(path);
  Deno.renameSync(path, `${path}.old`);
  assertEquals(tryLock(path, inode, true), undefined);
  Deno.writeTextFileSync(path, "");
  assertEquals(tryLock(path, inode, true), undefined);
  tryLock(path, inodeOf(path), true)!();
  Deno.removeSync(`${path}.old`);
});

linuxTest("tryLock() locks directories, too", () => {
  const path = Deno.makeTempDirSync({ prefix: "flowmq-test-" });
  const release = tryLock(path, inodeOf(path), true);
  assertEquals(tryLock(path, inodeOf(path), true), undefined);
  release!();
  tryLock(path, inodeOf(path), true)!();
  Deno.removeSync(path);
});

linuxTest("roomOf() agrees with Deno", (path) => {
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
