/**
 * A one-minute sample of everything that `deno task gate run faults` covers.
 *
 * Skipped, with the reason, if the machine lacks the prerequisites.
 */

import { assert, assertEquals, assertGreater } from "@std/assert";
import { lockMounts } from "../process/file_lock.ts";
import { program } from "../process/program.ts";
import type { Step } from "../tenants/repeat/application.ts";
import { NATIVE_SAMPLES } from "../tenants/repeat/native_samples.ts";
import { DISK_BYTES, SmallNode } from "../tenants/repeat/small_disk.ts";
import { loseUnsyncedMessage } from "./control.ts";
import { SmallDisk } from "./disks.ts";
import { fillDisks } from "./full_disk.ts";
import { cutPower } from "./power_cuts.ts";
import { mountsUnavailableReason, shimUnavailableReason } from "./requirements.ts";
import { runSweep, sweeps } from "./sweep.ts";

/** Registers a test with prerequisites. `missing` is the reason to skip it. */
function faultTest(name: string, missing: string | undefined, body: () => Promise<void>): void {
  if (missing !== undefined) console.log(`skipped: "${name}": ${missing}`);
  Deno.test({ name, ignore: missing !== undefined, fn: body });
}

/** Registers a test that remounts a disk after a power cut. */
function powerTest(name: string, body: () => Promise<void>): void {
  faultTest(name, mountsUnavailableReason, async () => {
    using _mounts = await lockMounts();
    await body();
  });
}

/**
 * Runs a sample of a sweep (one fault at each storage call in turn), and requires a minimum number
 * of injected faults.
 */
async function sweepSome(
  name: string,
  first: number,
  stride: number,
  hitsMin: number,
  shards = 1,
) {
  const sweep = sweeps.find((one) => one.name === name)!;
  const result = await runSweep(sweep, {
    program,
    first,
    stride,
    shards,
    missesMax: 1,
    onTrial: () => {},
  });
  assertEquals(result.violations, []);
  assertGreater(result.hits, hitsMin - 1);
  assertGreater(result.confirmedBefore, 0);
}

faultTest(
  "a node that is killed at a storage call, and again after restarting, keeps confirmed messages",
  shimUnavailableReason,
  () => {
    return sweepSome("kill", 31, 73, 3);
  },
);

faultTest(
  "a node that is killed during a write keeps confirmed messages",
  shimUnavailableReason,
  () => {
    return sweepSome("tear", 77, 103, 2);
  },
);

faultTest("a node whose disk fails exits at once and reports why", shimUnavailableReason, () => {
  return sweepSome("error", 44, 103, 2);
});

faultTest(
  "a node over its disk quota waits, and resumes automatically",
  shimUnavailableReason,
  () => {
    return sweepSome("over-quota", 60, 103, 2);
  },
);

powerTest(
  "data that is lost after a failed sync was never confirmed",
  () => {
    return sweepSome("sync-error", 27, 37, 2);
  },
);

powerTest(
  "a node that loses power at a storage call keeps confirmed messages",
  () => {
    return sweepSome("power", 61, 103, 2);
  },
);

powerTest(
  "a node whose shards share syncs keeps confirmed messages",
  () => {
    return sweepSome("power", 210, 197, 2, 4);
  },
);

faultTest(
  "a node with a full disk rejects publishes, keeps delivering, and resumes automatically",
  mountsUnavailableReason,
  async () => {
    const report = await fillDisks({ program, nodes: 1, all: true });
    assertEquals(report.violations, []);
    assertGreater(report.confirmed, report.confirmedBefore);
  },
);

for (const kind of ["settle", "openSession", "purgePartition"] as const) {
  faultTest(
    `${kind}, repeated on a small file system, leaves the floor, and the advice frees space`,
    mountsUnavailableReason,
    async () => {
      await using disk = await SmallDisk.make(DISK_BYTES / 1_024);
      await using node = await SmallNode.start(disk);
      assert(await node.exhaustFloor(kind, NATIVE_SAMPLES[kind] as Step));
    },
  );
}

faultTest(
  "a node that runs out of inodes behaves as with a full disk",
  mountsUnavailableReason,
  async () => {
    const report = await fillDisks({ program, nodes: 1, all: true, shortOf: "files" });
    assertEquals(report.violations, []);
    assertGreater(report.confirmed, report.confirmedBefore);
  },
);

faultTest(
  "a cluster accepts publishes while one node's disk is full",
  mountsUnavailableReason,
  async () => {
    const report = await fillDisks({ program, nodes: 3, all: false });
    assertEquals(report.violations, []);
    assertGreater(report.confirmed, report.confirmedBefore);
  },
);

powerTest(
  "three nodes that lose power at once keep confirmed messages",
  async () => {
    const { cuts, violations } = await cutPower({ program, nodes: 3, all: true, cuts: 2 });
    assertEquals([cuts, violations], [2, []]);
  },
);

powerTest("a power cut loses data if syncs are disabled", async () => {
  await loseUnsyncedMessage(program);
});
