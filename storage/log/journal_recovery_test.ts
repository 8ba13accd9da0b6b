import { assert, assertEquals, assertRejects } from "@std/assert";
import type { FileSystem } from "../../lib/runtime/file_system.ts";
import { entriesFrom, newDisk, randomFrom, soloConfiguration } from "../_testing.ts";
import { DataDirectory } from "../shard/data_dir.ts";
import { CorruptFileError } from "../files/errors.ts";
import { IndexSet } from "../segments/index_set.ts";
import { readShardRecords } from "../check/inspect.ts";
import { Journal } from "./journal.ts";
import { readRounds } from "./journal_recovery.ts";
import { ReadOnlyView } from "../check/read_only_view.ts";
import { ShardStore } from "../shard/shard_store.ts";
import { verifyDataDirectory } from "../check/verify.ts";

const shards = [0, 1, 2];
const journalPath = "data/journal-0";

/**
 * The disk after a power cut on a node whose shards shared syncs, and the entries that must
 * survive.
 */
async function crashed(seed = 1) {
  const random = randomFrom(seed);
  const { disk, clock } = newDisk({ random });
  const options = { nodeId: 1, random };
  const directory = await clock.run(DataDirectory.open(disk, "data/", options));
  const { salt } = directory;
  const journal = new Journal(disk, directory.path, "journal-0", salt, {
    segmentBytesMax: 64 << 10,
  });
  journal.share();
  const stores: ShardStore[] = [];
  for (const shard of shards) {
    stores.push(
      await clock.run(
        ShardStore.open(disk, directory.shardDirectory(shard), {
          shard,
          replica: 1,
          salt,
          journal,
          configuration: soloConfiguration,
        }),
      ),
    );
  }
  for (let index = 1; index <= 20; index++) {
    const hardState = index === 1 ? { term: 1, vote: 1, commit: 0 } : undefined;
    const writes = stores.map((store) => store.persist(hardState, entriesFrom(index, index + 1)));
    await clock.run(Promise.all(writes));
    // Wait for the journal, which is being created in the background.
    if (index === 2) { while (await clock.step()); }
  }
  return { disk: disk.crash(), clock, options, salt };
}

function countRecords(files: FileSystem): number[] {
  return shards.map((shard) => [...readShardRecords(files, `data/shard-${shard}`)].length);
}

function findDamage(files: FileSystem) {
  const { findings } = verifyDataDirectory(files, "data", () => new IndexSet());
  return findings.filter(({ kind }) => kind === "damage");
}

Deno.test("ReadOnlyView shows logs as they will be after journal replay", async () => {
  const whole = shards.map(() => 20);
  let lacking = 0;
  for (let seed = 1; seed <= 10; seed++) {
    const { disk, clock, options } = await crashed(seed);
    const isLacking = countRecords(disk).some((count) => count < 20);
    if (isLacking) lacking++;
    using view = new ReadOnlyView(disk, "data");
    assert(view.findings.length > 0 || !isLacking);
    assertEquals(countRecords(view), whole);
    assertEquals(findDamage(view), []);
    await clock.run(DataDirectory.open(disk, "data", options));
    assert(!disk.exists(journalPath));
    assertEquals(countRecords(disk), whole);
  }
  assert(lacking > 0);
});

Deno.test("A corrupt journal is reported, and replicas are discarded only if other nodes have copies", async () => {
  const { disk, clock, options, salt } = await crashed();
  const rounds = readRounds(disk, journalPath, salt);
  const { start, number } = rounds.at(-2)!;
  disk.flipBit(journalPath, start + 50, 3);
  const before = disk.readFile(journalPath);
  using view = new ReadOnlyView(disk, "data");
  assertEquals(view.journalDamage?.path, journalPath);
  assertEquals(findDamage(view)[0]?.path, journalPath);
  const alone = () => clock.run(DataDirectory.open(disk, "data", options));
  await assertRejects(alone, CorruptFileError, `round ${number} is corrupt`);
  assertEquals(disk.readFile(journalPath), before);
  const directory = await clock.run(
    DataDirectory.open(disk, "data", { ...options, replaceable: true }),
  );
  assertEquals(directory.damage?.path, journalPath);
  for (const shard of shards) {
    assertEquals([directory.hasShard(shard), directory.hasDiscarded(shard)], [false, true]);
  }
  assert(!disk.exists(journalPath));
});
