import { assert, assertEquals } from "@std/assert";
import { bootstrapConfiguration, type Entry } from "../../raft/mod.ts";
import { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import { decodeRecords, encodeRecords } from "../files/record.ts";
import { ShardStore } from "../shard/shard_store.ts";
import { readShardRecords } from "../check/inspect.ts";
import { DamagedLog, type FetchProven } from "./damaged_log.ts";
import { readLog } from "./log_recovery.ts";

const salt = 7;
const entryOf = (index: number, term: number): Entry => {
  return { index, term, kind: 0, data: new Uint8Array(13).fill(index + term) };
};
const entries = [1, 1, 1, 2, 2, 3, 3, 3, 3].map((term, i) => entryOf(i + 1, term));

/** A log of several segments, written in groups of two. */
async function written(): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk({
    clock: {
      setTimeout: (callback) => {
        queueMicrotask(callback);
        return 0;
      },
    },
    random: () => 0,
  });
  const store = await ShardStore.open(disk, "log", {
    shard: 0,
    replica: 1,
    configuration: bootstrapConfiguration([1]),
    salt,
    segmentBytesMax: 400,
    reserveBytes: 0,
  });
  for (let i = 0; i < entries.length; i += 2) {
    await store.persist({ term: 5, vote: 0, commit: 0 }, entries.slice(i, i + 2));
  }
  await store.close();
  return disk;
}

function peerWith(log: readonly Entry[]): FetchProven {
  return (indexes, proven) =>
    Promise.resolve(proven(decodeRecords(encodeRecords(indexes.map((index) => log[index - 1]!)))));
}

/** Returns the first entry that cannot be repaired. */
async function repair(disk: SimulatedDisk, ...peers: FetchProven[]): Promise<number | undefined> {
  const log = new DamagedLog(disk, "log", salt, 0);
  for (const file of log.uncovered) {
    const segment = log.survey(file);
    if (!segment.isRepairable) continue;
    let lacking: number | undefined;
    for (const peer of peers) lacking = await segment.fetch(peer);
    if (lacking !== undefined) return lacking;
    await segment.rewrite("log", () => Promise.resolve());
  }
  return undefined;
}

function assertIntact(disk: SimulatedDisk, message: string): void {
  readLog(disk, "log", 0, salt);
  const found = Array.from(
    readShardRecords(disk, "log"),
    ({ entry: { index, term, kind, data } }) => {
      return { index, term, kind, data: data.slice() };
    },
  );
  assertEquals<readonly Entry[]>(found, entries, message);
}

Deno.test("a repair restores the same entries after any flipped byte, whatever another peer offers", async () => {
  const original = await written();
  // Entries of a rival leader, whose term differs in the bit that is flipped.
  const rival = peerWith(entries.map(({ index, term }) => entryOf(index, term ^ 4)));
  const files = new DamagedLog(original, "log", salt, 0).uncovered;
  assert(files.length > 1);
  for (const { path } of files) {
    for (let offset = 64; offset < original.readFile(path).length; offset += 4) {
      const disk = await written();
      disk.flipBit(path, offset, 2);
      assertEquals(await repair(disk, rival, peerWith(entries)), undefined, `${path} ${offset}`);
      assertIntact(disk.crash(() => 0), `${path} ${offset}`);
    }
  }
});

Deno.test("a truncated segment is repaired only with entries whose term the rest of the log proves", async () => {
  for (const [index, lacking] of [[4, undefined], [3, 3]] as const) {
    const disk = await written();
    const { path, offset } = readShardRecords(disk, "log").find(({ entry }) =>
      entry.index === index
    )!;
    const file = disk.open(path, { write: true });
    file.truncateSync(offset);
    file.close();
    assertEquals(await repair(disk, peerWith(entries)), lacking);
    if (lacking === undefined) assertIntact(disk, path);
    else assertEquals(disk.readFile(path).length, offset);
  }
});
