import { assertEquals } from "@std/assert";
import type { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import { entriesFrom, entryAt, newDisk, received, soloConfiguration } from "../_testing.ts";
import { crc32c } from "../files/crc32c.ts";
import { DataDirectory } from "./data_dir.ts";
import { CorruptFileError } from "../files/errors.ts";
import { ShardStore } from "./shard_store.ts";

const state = new Uint8Array(350).fill(7);

/** A node that has lost its first replica and is about to lose its second. */
class Rig {
  disk: SimulatedDisk;
  readonly #clock;

  constructor() {
    ({ disk: this.disk, clock: this.#clock } = newDisk());
  }

  openDirectory(): Promise<DataDirectory> {
    const options = { nodeId: 1, random: () => 0.5, replaceable: true };
    return this.#clock.run(DataDirectory.open(this.disk, "data", options));
  }

  open(replica: number): Promise<ShardStore> {
    return this.#clock.run(
      ShardStore.open(this.disk, "data/shard-0", {
        shard: 0,
        replica,
        configuration: soloConfiguration,
        segmentBytesMax: 500,
        sparesMax: 0,
      }),
    );
  }

  /** Brings a replica up to date with entries and, optionally, a snapshot. */
  async fill(store: ShardStore, snapshotIndex: number): Promise<void> {
    if (snapshotIndex > 0) {
      const index = snapshotIndex;
      const metadata = { index, term: 2, configuration: soloConfiguration, neededIndex: index };
      const staged = await this.#clock.run(store.stage(metadata));
      staged.writeState(state);
      staged.append(received([entryAt(index, 2)]));
      await this.#clock.run(staged.finish(crc32c(state), () => Promise.resolve()));
      await this.#clock.run(store.installSnapshot(undefined, staged));
    }
    const entries = entriesFrom(snapshotIndex + 1, snapshotIndex + 40, 2);
    await this.#clock.run(store.persist({ term: 2, vote: 0, commit: 0 }, entries));
  }

  /**
   * Discards the shard and kills the process after `removals` deletions. Returns whether it was
   * killed.
   */
  async giveUp(directory: DataDirectory, removals = Infinity): Promise<boolean> {
    const dying = this.disk;
    const remove = dying.remove.bind(dying);
    let left = removals;
    dying.remove = (path) => {
      if (left-- === 0) this.disk = dying.kill();
      remove(path);
    };
    await this.#clock.run(directory.discardReplica(0)).catch(() => {});
    return this.disk !== dying;
  }
}

for (const snapshotIndex of [0, 60]) {
  const origin = snapshotIndex === 0 ? "built from the log" : "built from a snapshot";
  Deno.test(`a discarded replica ${origin} never reappears after a crash at any point`, async () => {
    let isKilled = true;
    for (let removals = 0; isKilled; removals++) {
      const rig = new Rig();
      let directory = await rig.openDirectory();
      await rig.open(1);
      await rig.giveUp(directory);
      await rig.fill(await rig.open(1_001), snapshotIndex);
      isKilled = await rig.giveUp(directory, removals);
      if (!isKilled) break;
      directory = await rig.openDirectory();
      const found = await rig.open(2_001).catch(async (error) => {
        // Opening detects the partly deleted replica as corrupt, so it is discarded again.
        if (!(error instanceof CorruptFileError)) throw error;
        await rig.giveUp(directory);
        return await rig.open(2_001);
      });
      // The replica is whole until both copies of its configuration are removed.
      if (removals < 2) continue;
      assertEquals([found.replica, found.lastIndex()], [2_001, 0], `after ${removals} removals`);
      await rig.fill(found, 60);
      assertEquals((await rig.open(2_001)).lastIndex(), 99);
    }
  });
}
