/**
 * Counts and checks paged reads (`storage/segments/page_checksums.ts`).
 *
 * A broker reads only committed entries that way, and only as a leader, so it rarely meets a
 * truncated suffix. The checker therefore also reads random entries on every replica, and compares
 * them with the whole records. A stale page checksum shows up as corruption on an undamaged disk.
 *
 * Not checked: the memory that page checksums use.
 *
 * @module
 */

import type { Shard } from "../../../server/broker/shard/shard.ts";
import type { Ready } from "../../../raft/mod.ts";
import { CorruptRecordError, isUnreadable, PagedEntry } from "../../../storage/mod.ts";
import type { SimulatedDisk } from "../../../lib/runtime/memory/disk.ts";
import type { DiskLocation } from "../world/disk_rot.ts";
import type { Random } from "../world/random.ts";
import type { World } from "../world/world.ts";

/** The node that a replica runs on. */
export interface ReadingNode {
  readonly id: number;
  readonly disk: SimulatedDisk;
  /** Whether its disk may be corrupt. */
  readonly isForgetful: boolean;
  /** May corrupt a byte that the broker has just read. Returns whether it did. */
  rotPage(place: DiskLocation): boolean;
}

const PROBE_CHANCE = 0.03;
/** The reads per probe. An entry is paged from the third read of its block. */
const PROBE_READS = 8;
/** Half of the reads are among this many newest entries, which may yet be replaced. */
const TAIL_ENTRIES = 8;

export class PagedReadChecker {
  readonly #world: World;
  /** `undefined` if the checker only counts. */
  readonly #random: Random | undefined;
  /** The entries that each replica's last truncation replaced. */
  readonly #replaced = new WeakMap<Shard, { readonly low: number; readonly high: number }>();
  #reader: "broker" | "checker" = "broker";

  constructor(world: World, random: Random | undefined) {
    this.#world = world;
    this.#random = random;
  }

  /** Intercepts the reads of a replica. */
  opened(node: ReadingNode, shard: Shard): void {
    const { store } = shard;
    const borrowEntry = store.borrowEntry.bind(store);
    store.borrowEntry = (index) => {
      const entry = borrowEntry(index);
      if (!(entry instanceof PagedEntry)) return entry;
      // The entry's header has just been read from its file.
      const { path, position: offset, isRecycled } = node.disk.lastRead!;
      this.#count(shard, index, isRecycled);
      if (this.#reader === "checker" || !node.rotPage({ path, offset })) return entry;
      this.#add("corrupt pages");
      const again = borrowEntry(index);
      // After too many consecutive reads, the block is loaded, perhaps without that byte.
      if (again instanceof PagedEntry) {
        this.#world.violated("a paged read detects corruption", `node ${node.id}: ${path}`);
      }
      return again;
    };
  }

  /** Called before the entries are appended. */
  ready(node: ReadingNode, shard: Shard, { entries: [first] }: Ready): void {
    const high = shard.store.lastIndex();
    if (first === undefined || first.index > high) return;
    // Create page checksums for the entries that are about to be replaced.
    this.#probe(node, shard);
    this.#replaced.set(shard, { low: first.index, high });
  }

  durable(node: ReadingNode, shard: Shard): void {
    if (this.#random?.chance(PROBE_CHANCE)) this.#probe(node, shard);
  }

  #probe(node: ReadingNode, shard: Shard): void {
    const random = this.#random;
    const [low, high] = [shard.store.firstIndex(), shard.store.lastIndex()];
    if (random === undefined || low > high) return;
    const tailEnd = this.#replaced.get(shard)?.high ?? high;
    this.#reader = "checker";
    try {
      for (let i = 0; i < PROBE_READS; i++) {
        const near = (random.chance(0.5) ? high : tailEnd) - random.below(TAIL_ENTRIES);
        const index = i % 2 === 0 ? near : random.integer(low, high);
        if (index >= low && index <= high) this.#compare(node, shard, index);
      }
      const archived = archivedEntries(shard);
      for (let i = Math.min(PROBE_READS, archived.length); i > 0; i--) {
        this.#compare(node, shard, random.pick(archived));
      }
    } catch (error) {
      if (!(error instanceof CorruptRecordError || isUnreadable(error))) throw error;
      // The node keeps running, so that its own reads can find the damage.
      if (node.isForgetful) return;
      this.#world.violated("an undamaged log is readable", `node ${node.id}: ${error.stack}`);
    } finally {
      this.#reader = "broker";
    }
  }

  #compare(node: ReadingNode, { id, store }: Shard, index: number): void {
    const paged = store.borrowEntry(index);
    if (!(paged instanceof PagedEntry)) return;
    const start = this.#random!.integer(0, paged.length);
    const end = this.#random!.integer(start, paged.length);
    const bytes = paged.read(start, end).slice();
    const { term, data } = store.entry(index);
    const isEqual = paged.term === term && paged.length === data.length &&
      bytes.length === end - start && bytes.every((byte, i) => byte === data[start + i]);
    if (isEqual) return;
    this.#world.violated(
      "a paged read returns the entry's bytes",
      `node ${node.id}, shard ${id}: bytes ${start} to ${end} of entry ${index} differ`,
    );
  }

  #count(shard: Shard, index: number, isRecycled: boolean): void {
    const replaced = this.#replaced.get(shard);
    this.#add("all");
    if (index < shard.store.firstIndex()) this.#add("archived entries");
    if (isRecycled) this.#add("recycled segments");
    if (replaced && index >= replaced.low && index <= replaced.high) this.#add("replaced entries");
  }

  #add(what: string): void {
    this.#world.counters.add(`paged reads by the ${this.#reader}: ${what}`);
  }
}

/** Some archived entries that must be readable, because they hold live messages. */
function archivedEntries({ machine, store }: Shard): number[] {
  if (store.reachIndex >= store.firstIndex()) return [];
  const places = machine.partitions().flatMap((partition) => partition.needed(0, 200));
  const indexes = new Set(places.map(({ entryIndex }) => entryIndex));
  return [...indexes].filter((index) => index < store.firstIndex());
}
