import { assert, assertEquals, assertRejects } from "@std/assert";
import type { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import { entriesFrom, newDisk, plain, randomFrom, type TestClock } from "../_testing.ts";
import { afterSends } from "../../lib/runtime/soon.ts";
import { CorruptFileError } from "../files/errors.ts";
import { searchSize } from "../../tests/search_size.ts";
import { Journal } from "./journal.ts";
import { isJournal, readJournal, removeJournals, replayJournals } from "./journal_recovery.ts";
import { SegmentedLog } from "./segmented_log.ts";

const salt = 5;
const shards = [0, 1, 2, 3];
const path = "data/journal-0";
const segmentBytesMax = 3000;

function newJournal(disk: SimulatedDisk): Journal {
  const journal = new Journal(disk, "data", "journal-0", salt, { segmentBytesMax });
  journal.share();
  return journal;
}

async function openAll(disk: SimulatedDisk, clock: TestClock, journal: Journal) {
  const logs: SegmentedLog[] = [];
  for (const shard of shards) {
    const options = { shard, salt, journal, segmentBytesMax, reserveBytes: 256 };
    logs.push(await clock.run(SegmentedLog.open(disk, `data/shard-${shard}`, options)));
  }
  return logs;
}

async function newDirectories(disk: SimulatedDisk, clock: TestClock): Promise<void> {
  for (const shard of shards) disk.makeDirectory(`data/shard-${shard}`);
  await clock.run(Promise.all(["", "data"].map((path) => disk.syncDirectory(path))));
}

async function complete(disk: SimulatedDisk): Promise<void> {
  await replayJournals(disk, "data", salt);
  await removeJournals(disk, "data");
}

/** Appends one entry to each log concurrently. */
async function append(clock: TestClock, logs: readonly SegmentedLog[]): Promise<void> {
  for (const log of logs) log.append(entriesFrom(log.lastIndex + 1, log.lastIndex + 2));
  await clock.run(Promise.all(logs.map((log) => log.perform(log.takePlan()))));
}

/** Logs that have already written concurrently, so that their journal exists. */
async function sharing() {
  const { disk, clock } = newDisk();
  await newDirectories(disk, clock);
  const journal = newJournal(disk);
  const logs = await openAll(disk, clock, journal);
  for (let i = 0; i < 3; i++) {
    await append(clock, logs);
    // Wait for the journal, which is being created in the background.
    while (await clock.step());
  }
  return { disk, clock, journal, logs };
}

Deno.test("Concurrent log writes share one sync, and a lone log needs no journal", async () => {
  const { disk, clock } = newDisk();
  await newDirectories(disk, clock);
  const journal = newJournal(disk);
  const logs = await openAll(disk, clock, journal);
  for (let i = 0; i < 3; i++) for (const log of logs) await append(clock, [log]);
  assert(!disk.exists(path));
  await append(clock, logs);
  while (await clock.step());
  assert(disk.exists(path));
  const { syncs } = disk.counts;
  await append(clock, logs);
  assertEquals(disk.counts.syncs, syncs + 1);
  // Writes that arrive one `afterSends()` later, as from shards that first apply entries, share the
  // sync.
  const first = append(clock, logs.slice(0, 2));
  const later = afterSends().then(() => append(clock, logs.slice(2)));
  await Promise.all([first, later]);
  assertEquals(disk.counts.syncs, syncs + 2);
  await clock.run(journal.end());
  assert(!disk.exists(path));
  await append(clock, logs);
  assert(!disk.exists(path));
  for (const log of logs) await clock.run(log.close());
});

Deno.test("A flipped bit in a journal is detected, unless it looks like a torn write", async () => {
  const { disk, clock, logs } = await sharing();
  await append(clock, logs);
  const bytes = disk.readFile(path);
  const newest = bytes.subarray(0, bytes.findLastIndex((byte) => byte !== 0) + 1);
  const names = (found: ReadonlyMap<string, readonly unknown[]>) => {
    return [...found.values()].reduce((sum, writes) => sum + writes.length, 0);
  };
  const whole = names(readJournal(disk, path, salt));
  let torn = 0;
  for (let offset = 0; offset < newest.length; offset++) {
    disk.flipBit(path, offset, offset % 8);
    try {
      // Only the last round may be missing.
      assertEquals(names(readJournal(disk, path, salt)), whole - logs.length);
      torn++;
    } catch (error) {
      assert(error instanceof CorruptFileError, `byte ${offset}: ${error}`);
    }
    disk.flipBit(path, offset, offset % 8);
  }
  assert(torn > 0 && torn < newest.length / 2, `${torn} of ${newest.length}`);
  disk.flipBit(path, 100, 1);
  await assertRejects(() => replayJournals(disk, "data", salt), CorruptFileError, path);
});

Deno.test("No journal is created when disk space is low", async () => {
  const { disk, clock, journal, logs } = await sharing();
  const { disk: small, clock: itsClock } = newDisk({ capacityBytes: 20_000 });
  await newDirectories(small, itsClock);
  const others = await openAll(small, itsClock, newJournal(small));
  for (let i = 0; i < 3; i++) await append(itsClock, others);
  while (await itsClock.step());
  assert(!small.exists(path));
  // An existing journal stays in use.
  disk.capacityBytes = disk.usedBytes + 2_000;
  await append(clock, logs);
  assert(disk.exists(path));
  await clock.run(journal.end());
});

Deno.test("After a failed sync no write is reported as durable", async () => {
  const { disk, clock, journal, logs } = await sharing();
  disk.failSyncs();
  await assertRejects(() => append(clock, logs));
  await assertRejects(() => append(clock, logs));
  await assertRejects(() => clock.run(journal.end()));
  assert(disk.exists(path));
});

Deno.test("A journal stays valid after a crash at any point", async () => {
  for (let steps = 0; steps < 100; steps++) {
    const { disk, clock, logs } = await sharing();
    let isOver = false;
    const write = async () => {
      while (!isOver) {
        // Large enough to fill a half before the logs are synced.
        for (const log of logs) {
          log.append(entriesFrom(log.lastIndex + 1, log.lastIndex + 3, 1, 200));
        }
        await Promise.all(logs.map((log) => log.perform(log.takePlan())));
      }
    };
    write().catch((error) => {
      if (!isOver) throw error;
    });
    for (let step = 0; step < steps; step++) await clock.step();
    isOver = true;
    const after = disk.crash(randomFrom(steps));
    await clock.run(replayJournals(after, "data", salt));
  }
});

Deno.test("Writes synced through the journal survive power cuts under random log operations", async () => {
  let completed = 0;
  for (let seed = 1; seed <= searchSize(60); seed++) {
    const random = randomFrom(seed);
    const { disk: first, clock } = newDisk({ random });
    let disk = first;
    await newDirectories(disk, clock);
    // With long entries a half is full before the logs are synced.
    const dataBytes = seed % 2 === 0 ? 20 : 200;
    /**
     * Per shard, the Raft term of each expected entry and, in `durable`, the number of synced
     * entries.
     */
    const terms = shards.map((): number[] => []);
    const durable = shards.map(() => 0);
    /**
     * `terms` as it was before the interrupted step. Entries that the step was truncating may
     * survive.
     */
    let before = shards.map((): number[] => []);
    for (let incarnation = 1; incarnation <= 4; incarnation++) {
      if (disk.list("data").some(({ name }) => isJournal(name))) completed++;
      // Some restarts are interrupted too.
      while (random() < 0.3) {
        complete(disk).catch(() => {});
        for (let n = random() * 20; n > 0; n--) await clock.step();
        disk = disk.crash();
      }
      await clock.run(complete(disk));
      const journal = newJournal(disk);
      const logs = await openAll(disk, clock, journal);
      for (const [i, log] of logs.entries()) {
        assert(log.lastIndex >= durable[i]!, `Seed ${seed}: shard ${i} lost synced entries`);
        for (let index = 1; index <= log.lastIndex; index++) {
          const term = log.term(index)!;
          const known = index <= durable[i]! ? [terms[i]!] : [terms[i]!, before[i]!];
          assert(
            known.some((one) => one[index - 1] === term),
            `Seed ${seed}: shard ${i}, ${index}`,
          );
          const [expected] = entriesFrom(index, index + 1, term, dataBytes);
          assertEquals(plain(log.entry(index)), expected, `Seed ${seed}, shard ${i}`);
        }
        terms[i] = Array.from({ length: log.lastIndex }, (_, at) => log.term(at + 1)!);
        durable[i] = log.lastIndex;
      }
      let running = 0;
      for (let step = 0; step < 100; step++) {
        before = terms.map((one) => [...one]);
        for (const [i, log] of logs.entries()) {
          if (random() < 0.3) continue;
          const cut = random() < 0.05 ? Math.floor(random() * 4) : 0;
          const low = Math.max(1, log.lastIndex + 1 - cut);
          const term = incarnation * 100 + step;
          const end = low + 1 + Math.floor(random() * 3);
          durable[i] = Math.min(durable[i]!, low - 1);
          terms[i]!.length = low - 1;
          for (let index = low; index < end; index++) terms[i]!.push(term);
          log.append(entriesFrom(low, end, term, dataBytes));
          running++;
          log.perform(log.takePlan()).then(() => {
            durable[i] = log.durableIndex;
            running--;
          });
        }
        // The last step is interrupted.
        if (step === 99) { for (let n = random() * 6; n > 0; n--) await clock.step(); }
        else while (running > 0) await clock.step();
      }
      if (random() < 0.2) journal.end();
      for (let n = random() * 10; n > 0; n--) await clock.step();
      disk = random() < 0.2 ? disk.kill() : disk.crash();
    }
  }
  assert(completed > searchSize(60), `${completed}`);
});
