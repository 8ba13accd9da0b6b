import { assertEquals } from "@std/assert";
import { entriesFrom, newDisk, randomFrom, soloConfiguration } from "../../../storage/_testing.ts";
import { Journal } from "../../../storage/log/journal.ts";
import { DataDirectory } from "../../../storage/shard/data_dir.ts";
import { ShardStore } from "../../../storage/shard/shard_store.ts";
import { damage } from "./disk_rot.ts";

/**
 * Asks for a truncation of a log whose recorded entry is in the journal, and returns the damage.
 */
async function truncate({ endsWithLoneWrite }: { endsWithLoneWrite: boolean }): Promise<string> {
  const random = randomFrom(1);
  const { disk, clock } = newDisk({ random });
  const directory = await clock.run(DataDirectory.open(disk, "data", { nodeId: 1, random }));
  const { salt } = directory;
  const journal = new Journal(disk, "data", "journal-0", salt, { segmentBytesMax: 64 << 10 });
  journal.share();
  const options = { replica: 1, salt, journal, configuration: soloConfiguration };
  const stores = await clock.run(Promise.all(
    [0, 1, 2].map((shard) =>
      ShardStore.open(disk, directory.shardDirectory(shard), { shard, ...options })
    ),
  ));
  for (let index = 1; index <= 20; index++) {
    const hardState = index === 1 || index === 10
      ? { term: index, vote: 1, commit: index - 1 }
      : undefined;
    const entries = entriesFrom(index, index + 1);
    await clock.run(Promise.all(stores.map((store) => store.persist(hardState, entries))));
    // Wait for the journal, which is being created in the background.
    if (index === 2) { while (await clock.step()); }
  }
  if (endsWithLoneWrite) {
    await clock.run(stores[0]!.persist(undefined, entriesFrom(21, 22, 1, 40_000)));
  }
  const path = "data/shard-0/00000000000000000001.seg";
  return damage(disk.kill(), { path, offset: 100 }, 7);
}

Deno.test("a log is truncated if the journal restores its end", async () => {
  assertEquals(await truncate({ endsWithLoneWrite: false }), "a truncation");
});

Deno.test("a log is not truncated if the journal would hide the loss of its end", async () => {
  assertEquals(await truncate({ endsWithLoneWrite: true }), "a flipped bit");
});
