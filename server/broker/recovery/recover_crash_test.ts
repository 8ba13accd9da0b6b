/**
 * Power cuts at every step of a recovery, on the simulated disk.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { bootstrapConfiguration, EntryKind, isVoter } from "../../../raft/mod.ts";
import { type Command, queueSettings } from "../../queue/mod.ts";
import { DataDirectory, DiskFullError, ShardStore } from "../../../storage/mod.ts";
import { newDisk, randomFrom, type TestClock } from "../../../storage/_testing.ts";
import type { SimulatedDisk } from "../../../lib/runtime/memory/disk.ts";
import { encodeCommand, stampCommand } from "../../../lib/wire/mod.ts";
import { encodePublishCommand } from "../../../lib/wire/commands/_publish_command.ts";
import { planRecovery } from "./recovery_plan.ts";
import { recoverNode } from "./recover_node.ts";
import { inspectSurvivor } from "./survivor.ts";

const random = randomFrom(7);
const initialConfiguration = bootstrapConfiguration([1, 2, 3]);
const addresses = [1, 2, 3].map((id) => ({ id, peerAddress: `10.0.0.${id}:7402` }));
const settings = queueSettings();
const partition = { partitionId: 2, queueId: 1, queueName: "q", partitionNumber: 0, settings };

/** The log contents of two shards. */
const logs: readonly (readonly Uint8Array[])[] = [
  [
    encodeCommand({ kind: "raiseLevel", level: 2 }),
    encodeCommand({ kind: "beginMembers", uid: "u", nodes: addresses, shardCount: 2 }),
  ],
  [
    encodeCommand({ kind: "raiseLevel", level: 2 }),
    encodeCommand(
      { kind: "createPartition", ...partition } as Command & { kind: "createPartition" },
    ),
    encodeCommand({ kind: "openSession", timeoutMs: 10_000, clientName: "c" }),
    encodePublishCommand(
      { sessionId: 3, partitionId: 2, baseSequence: 0 },
      [{ body: "one" }, { body: "two" }],
    ),
  ],
];

/** The disk of the first of three nodes. */
async function survivingDisk(): Promise<{ disk: SimulatedDisk; clock: TestClock }> {
  const { disk, clock } = newDisk({ random });
  const directory = await clock.run(DataDirectory.open(disk, "data", { nodeId: 1, random }));
  await clock.run(directory.setCluster("c", 1));
  for (const [shard, commands] of logs.entries()) {
    const store = await clock.run(openShard(disk, shard, directory.salt));
    const entries = commands.map((data, i) => {
      stampCommand(data, 1_700_000_000_000 + i);
      return { index: i + 1, term: 4, kind: EntryKind.command, data };
    });
    await clock.run(store.persist({ term: 5, vote: 2, commit: 1 }, entries));
    await clock.run(store.close());
  }
  await clock.run(directory.setShards(2));
  directory.close();
  return { disk, clock };
}

function openShard(disk: SimulatedDisk, shard: number, salt: number): Promise<ShardStore> {
  const options = { shard, replica: 1, configuration: initialConfiguration, salt };
  return ShardStore.open(disk, `data/shard-${shard}`, options);
}

async function recover(disk: SimulatedDisk, clock: TestClock): Promise<void> {
  const survivor = inspectSurvivor(disk, "data");
  const runtime = { files: disk, clock: { now: () => 1.8e12 }, random, processId: 1 };
  await clock.run(recoverNode(runtime, "data", survivor, planRecovery([survivor])));
}

/**
 * Cuts the power at a disk step. The returned function disarms the cut, and returns the disk after
 * it, if it happened.
 */
function cutAt(disk: SimulatedDisk, step: number): () => SimulatedDisk | undefined {
  let left = step;
  let heir: SimulatedDisk | undefined;
  for (const name of ["write", "rename", "remove", "syncFile", "syncDirectory"] as const) {
    // deno-lint-ignore no-explicit-any
    const work = disk[name].bind(disk) as (...args: any[]) => any;
    // deno-lint-ignore no-explicit-any
    disk[name] = (...args: any[]) => {
      if (left-- === 0) heir = disk.crash();
      return work(...args);
    };
  }
  return () => {
    left = Infinity;
    return heir;
  };
}

/** By shard: whether the node would be the sole voter after a restart. */
async function isAlone(disk: SimulatedDisk, clock: TestClock): Promise<boolean[]> {
  const directory = await clock.run(DataDirectory.open(disk, "data", { nodeId: 1, random }));
  const found: boolean[] = [];
  for (const shard of logs.keys()) {
    const store = await clock.run(openShard(disk, shard, directory.salt));
    const { configuration } = store.initialState();
    found.push(configuration.voters.length === 1);
    // The replica has either its old ID and configuration, or a new ID. With a new ID, it votes
    // only if it is the sole voter.
    if (store.replica === 1) assertEquals(configuration, initialConfiguration);
    else assertEquals(isVoter(configuration, store.replica), configuration.voters.length === 1);
    await clock.run(store.close());
  }
  directory.close();
  return found;
}

Deno.test("a power cut leaves each shard unchanged or recovered, and a rerun completes the recovery", async () => {
  let halves = 0;
  let step = 0;
  for (;; step++) {
    const { disk, clock } = await survivingDisk();
    const crashed = cutAt(disk, step);
    await recover(disk, clock).catch(() => {});
    const heir = crashed();
    const next = heir ?? disk;
    const [first, second] = await isAlone(next, clock);
    if (first !== second) halves++;
    assert(second || !first, "shard 0 comes last");
    if (heir === undefined) break;
    if (!first) assertEquals(planRecovery([inspectSurvivor(next, "data")]).leftOut.length, 2);
    await recover(next, clock);
    assertEquals(await isAlone(next, clock), [true, true]);
    const { shards, members } = inspectSurvivor(next, "data");
    assertEquals(shards.map(({ index, term, messages }) => [index, term, messages]), [
      [2, 4, 0],
      [4, 4, 2],
    ]);
    assertEquals(members?.nodes, [addresses[0]!]);
    assertEquals(members?.revision, 2);
  }
  assert(step > 30 && halves > 5, `${step} steps, ${halves} between the shards`);
});

Deno.test("attempts on a full disk leave no partial or repeated copies, and record no losses", async () => {
  const { disk, clock } = await survivingDisk();
  const damagedFiles = [0, 1].map((shard) => {
    const { name } = disk.list(`data/shard-${shard}`).find(({ name }) => name.endsWith(".seg"))!;
    return `data/shard-${shard}/${name}`;
  });
  const found = inspectSurvivor(disk, "data");
  const survivor = { ...found, losses: { ...found.losses!, damagedFiles } };
  const runtime = { files: disk, clock: { now: () => 1.8e12 }, random, processId: 1 };
  let records = 0;
  const attempt = () =>
    clock.run(recoverNode(runtime, "data", survivor, planRecovery([survivor]), () => records++));
  const open = disk.open.bind(disk);
  let copiesLeft = 1;
  disk.open = (path, mode) => {
    const file = open(path, mode);
    if (!path.includes("damaged") || !mode.write || copiesLeft-- > 0) return file;
    const full = Object.assign(new Error("No space left on device"), { code: "ENOSPC" });
    return Object.assign(file, { syncData: () => Promise.reject(full) });
  };
  for (let i = 0; i < 3; i++) {
    const { length } = disk.readFile(damagedFiles[1]!);
    await assertRejects(attempt, DiskFullError, `copy ${length} bytes to data/damaged/shard-1-`);
    assertEquals([disk.list("data/damaged").length, records], [1, 0]);
  }
  copiesLeft = 1;
  await attempt();
  assertEquals([disk.list("data/damaged").length, records], [2, 1]);
});
