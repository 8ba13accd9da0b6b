import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import { entriesFrom, newDisk, soloConfiguration } from "../_testing.ts";
import { DataDirectory, readMeta, saltOf } from "../shard/data_dir.ts";
import type { Finding } from "./findings.ts";
import { IndexSet } from "../segments/index_set.ts";
import { ShardStore } from "../shard/shard_store.ts";
import { markBytes } from "../files/record.ts";
import { findLogEnd } from "../shard/sole_member.ts";
import { findFatalDamage } from "./inspect.ts";
import { ReadOnlyView } from "./read_only_view.ts";
import { verifyDataDirectory } from "./verify.ts";

const directory = "data";
const needsNothing = () => new IndexSet();

/** A healthy data directory with one shard, several segments and a snapshot. */
async function written(end: "closed" | "killed" = "closed", commit = 18): Promise<SimulatedDisk> {
  const { disk, clock } = newDisk();
  const data = await clock.run(DataDirectory.open(disk, directory, {
    nodeId: 1,
    pid: 77,
    random: () => 0.5,
  }));
  const store = await clock.run(ShardStore.open(disk, data.shardDirectory(0), {
    shard: 0,
    replica: 1,
    configuration: soloConfiguration,
    segmentBytesMax: 500,
    reserveBytes: 0,
    salt: data.salt,
  }));
  await clock.run(store.persist({ term: 1, vote: 1, commit: 0 }, entriesFrom(1, 6)));
  await clock.run(store.persist({ term: 2, vote: 1, commit: 4 }, entriesFrom(6, 20, 2)));
  const snapshot = store.beginSnapshot({
    index: 12,
    term: 2,
    configuration: soloConfiguration,
    neededIndex: 9,
  });
  snapshot.write(new Uint8Array(100).fill(7));
  await clock.run(snapshot.finish(new IndexSet(), () => Promise.resolve()));
  await clock.run(store.persist({ term: 2, vote: 1, commit }, []));
  if (end === "killed") return disk.kill();
  await clock.run(store.close());
  data.close();
  return disk;
}

function verify(disk: SimulatedDisk): readonly Finding[] {
  return verifyDataDirectory(disk, directory, needsNothing).findings;
}

function filesIn(disk: SimulatedDisk, path: string): string[] {
  return disk.list(path).flatMap(({ name, isDirectory }) =>
    isDirectory ? filesIn(disk, `${path}/${name}`) : [`${path}/${name}`]
  );
}

function change(disk: SimulatedDisk, path: string, work: (bytes: Uint8Array) => Uint8Array): void {
  const bytes = work(disk.readFile(path));
  const file = disk.open(path, { write: true });
  file.truncateSync(0);
  file.writeSync(bytes, 0);
  file.close();
}

const newest = "data/shard-0/00000000000000000015.seg";

Deno.test("verifyDataDirectory() reports nothing for a healthy directory and does not modify it", async () => {
  const disk = await written();
  const { writes } = disk.counts;
  const { findings, records, shards, meta } = verifyDataDirectory(disk, directory, needsNothing);
  assertEquals(findings, []);
  assertEquals([records, shards, meta?.nodeId], [19, [0], 1]);
  assertEquals(disk.counts.writes, writes);
});

Deno.test("verifyDataDirectory() detects every changed byte and names the file", async () => {
  const disk = await written();
  const files = filesIn(disk, directory).filter((path) => path !== "data/lock");
  assertEquals(files.length, 10);
  let flips = 0;
  for (const path of files) {
    const size = disk.readFile(path).length;
    // Skip most of the large, empty gap between the hard state slots.
    for (
      let at = 0;
      at < size;
      at += at > 64 && at < 4_000 && path.includes("hard-state") ? 97 : 1
    ) {
      disk.flipBit(path, at, at % 8);
      const findings = verify(disk);
      disk.flipBit(path, at, at % 8);
      flips++;
      const found = findings.find((finding) => finding.path === path);
      assert(found !== undefined, `${path} byte ${at}: ${JSON.stringify(findings)}`);
      // No later mark proves that the final mark was durable, so damage to it looks like a torn
      // write.
      const isLastMark = path === newest && at >= size - markBytes;
      assertEquals(found!.kind, isLastMark ? "remark" : "damage", `${path} byte ${at}`);
    }
  }
  assert(flips > 1_500);
  assertEquals(verify(disk), []);
});

Deno.test("verifyDataDirectory() continues past a corrupt record", async () => {
  const disk = await written();
  const path = "data/shard-0/00000000000000000008.seg";
  disk.flipBit(path, 64 + 56 + 33, 1);
  disk.flipBit(path, 64 + 3 * 56 + 33, 1);
  disk.flipBit(newest, 64 + 33, 1);
  const { findings, records } = verifyDataDirectory(disk, directory, needsNothing);
  assertEquals(findings.map(({ path, offset, index, reason }) => [path, offset, index, reason]), [
    [path, 120, 9, "wrong checksum; readable again from byte 176, index 10"],
    [path, 232, 11, "wrong checksum; readable again from byte 288, index 12"],
    [newest, 64, 15, "wrong checksum; readable again from byte 120, index 16"],
  ]);
  assertEquals(records, 16);
});

Deno.test("verifyDataDirectory() reports a possibly torn tail as a remark only", async () => {
  const disk = await written("killed");
  change(disk, newest, (bytes) => bytes.subarray(0, bytes.length - 1));
  const findings = verify(disk);
  assertEquals(findings.map(({ kind, index }) => [kind, index]), [["remark", 19]]);
});

Deno.test("verifyDataDirectory() detects a missing segment, snapshot or slot", async () => {
  const disk = await written();
  disk.remove("data/shard-0/00000000000000000008.seg");
  assertEquals(verify(disk).map(({ path, reason }) => [path, reason]), [
    [newest, "it should begin at index 8: a segment is missing"],
  ]);

  const other = await written();
  other.remove("data/shard-0/00000000000000000001.seg");
  other.remove("data/shard-0/00000000000000000012.snap");
  other.remove("data/shard-0/hard-state-b");
  other.remove("data/meta");
  other.remove("data/meta.copy");
  assertEquals(verify(other).map(({ path, reason }) => [path, reason]), [
    ["data/meta", "it is missing, but the directory is not empty"],
    ["data/shard-0/hard-state-b", "it is missing"],
    [
      "data/shard-0",
      "the log begins at 8, but is needed from 1: a segment is missing",
    ],
  ]);

  const third = await written();
  third.remove("data/shard-0/configuration");
  third.remove("data/shard-0/configuration.copy");
  assertEquals(verify(third).map(({ kind, path }) => [kind, path]), [
    ["damage", "data/shard-0/configuration"],
  ]);
});

Deno.test("verifyDataDirectory() detects a lost log tail even if its marks are lost too", async () => {
  const disk = await written();
  disk.remove(newest);
  // The graceful shutdown stored the commit index, which reveals that entries are missing.
  assertEquals(verify(disk).map(({ kind, reason }) => [kind, reason]), [
    ["damage", "the log ends at 14, but 18 was committed: its tail is missing"],
  ]);
});

Deno.test("the offline tools detect a missing last segment that the commit index does not reveal", async () => {
  const disk = await written("killed", 14);
  disk.remove(newest);
  const reason = "the log ends at 14, but 15 was synced: its tail is missing";
  assertEquals(verify(disk).map(({ kind, reason }) => [kind, reason]), [["damage", reason]]);
  const shard = "data/shard-0";
  assertStringIncludes(findFatalDamage(disk, shard)!.message, reason);
  assertEquals(findLogEnd(disk, shard, saltOf(readMeta(disk, directory)!)).index, 15);
});

Deno.test("verifyDataDirectory() reports invalid snapshot state", async () => {
  const disk = await written();
  const { findings } = verifyDataDirectory(disk, directory, (shard, state) => {
    const bytes = [...state].reduce((sum, piece) => sum + piece.length, 0);
    throw new Error(`shard ${shard} has ${bytes} bytes of nonsense`);
  });
  assertEquals(findings.map(({ path, reason }) => [path, reason]), [[
    "data/shard-0/00000000000000000012.snap",
    "its state is invalid: shard 0 has 100 bytes of nonsense",
  ]]);
});

Deno.test("verifyDataDirectory() detects a missing entry that a snapshot needs", async () => {
  const disk = await written();
  const needs = () => IndexSet.of([5, 9, 12]);
  assertEquals(verifyDataDirectory(disk, directory, needs).findings, []);
  disk.remove("data/shard-0/00000000000000000001.seg");
  assertEquals(verifyDataDirectory(disk, directory, needs).findings, [{
    kind: "damage",
    path: "data/shard-0",
    index: 5,
    reason: "it is missing, and the newest snapshot needs it",
  }]);
});

Deno.test("verifyDataDirectory() reports unused files as remarks, and a discarded replica as damage", async () => {
  const disk = await written();
  disk.makeDirectory("data/lost-shard-1");
  // Neither the node's certificate directory nor the file system's `lost+found` is reported.
  for (const name of ["secure", "lost+found"]) disk.makeDirectory(`data/${name}`);
  // `flowmq secure admin` creates this file, so it is not reported either.
  disk.open("data/admin-request", { write: true, create: true }).close();
  const trash = "shard-0/00000000000000000001.seg.trash";
  for (const name of ["notes.txt", "meta.new", "shard-0/log-7", "shard-0/0.txt", trash]) {
    disk.open(`data/${name}`, { write: true, create: true }).close();
  }
  assertEquals(verify(disk).map(({ kind, path, reason }) => [kind, path, reason]), [
    [
      "damage",
      "data/lost-shard-1",
      "a discarded replica, which has not been repaired or rebuilt yet",
    ],
    ["remark", "data/meta.new", "an unused leftover file"],
    ["remark", "data/notes.txt", "not created by FlowMQ"],
    ["remark", "data/shard-0/0.txt", "not created by FlowMQ"],
    ["remark", `data/${trash}`, "an unused leftover file"],
    ["remark", "data/shard-0/log-7", "an unused leftover file"],
  ]);
});

/** A running node's shard with five entries. */
async function running() {
  const { disk, clock } = newDisk();
  const options = { nodeId: 1, pid: 77, random: () => 0.5 };
  const data = await clock.run(DataDirectory.open(disk, directory, options));
  const store = await clock.run(ShardStore.open(disk, data.shardDirectory(0), {
    shard: 0,
    replica: 1,
    configuration: soloConfiguration,
    salt: data.salt,
  }));
  await clock.run(store.persist({ term: 1, vote: 1, commit: 0 }, entriesFrom(1, 6)));
  return { disk, clock, store };
}

Deno.test("verifyDataDirectory() reports nothing for a node that commits meanwhile", async () => {
  const { disk, clock, store } = await running();
  using view = new ReadOnlyView(disk, directory);
  await clock.run(store.persist(undefined, entriesFrom(6, 10)));
  store.noteCommit(9, { index: 0, term: 0 });
  assertEquals(verifyDataDirectory(view, directory, needsNothing).findings, []);
});

Deno.test("verifyDataDirectory() accepts a vote that reached one file after a commit was written ahead", async () => {
  const { disk, clock, store } = await running();
  store.noteCommit(5, { index: 0, term: 0 });
  const path = "data/shard-0/hard-state-b";
  const before = disk.readFile(path);
  await clock.run(store.persist({ term: 2, vote: 1, commit: 5 }, []));
  change(disk, path, () => before);
  assertEquals(verify(disk).map(({ kind }) => kind), ["remark"]);
});
