/**
 * Checks that reads are linearizable: the response was true at some point between request and
 * response.
 *
 * Points in time are log indexes. The lower bound is the newest entry that any client had observed
 * when the read began, through a confirmed publish, a confirmed ack or another read. The upper
 * bound is the newest entry that any node had applied when the response arrived. An older state
 * would hide a confirmed write, and a state that never existed would show messages that were never
 * published.
 *
 * Partition counts are compared with those in {@linkcode Conservation}. The catalog is compared
 * with that of the first node to apply each entry, so only its freshness is checked, not its
 * correctness.
 *
 * @module
 */

import type { PartitionReport, QueueReport } from "../../../client/mod.ts";
import { isReplyQueue, type QueueInfo } from "../../../server/queue/mod.ts";
import { type Conservation, countsText } from "./conservation.ts";
import { Ledger } from "./ledger.ts";
import type { World } from "../world/world.ts";

/** By shard: the newest entry that clients had observed when a request began. */
export type ObservedIndexes = readonly number[];

type CatalogLine = Pick<QueueInfo, "id" | "name" | "state">;

/** Tracks what clients have observed and checks their reads. */
export class ReadChecker {
  readonly #world: World;
  readonly #conservation: readonly Conservation[];
  /** By shard: the newest entry that any client has observed. */
  readonly #told: number[];
  /** By shard: the highest index that any node has applied. */
  readonly #applied: number[];
  /** The queues of the catalog, as text. */
  readonly #catalog = new Ledger<string>();

  constructor(world: World, conservation: readonly Conservation[]) {
    this.#world = world;
    this.#conservation = conservation;
    this.#told = conservation.map(() => 0);
    this.#applied = conservation.map(() => 0);
  }

  /**
   * Called the first time any node applies an entry. `queues` is the catalog, if it may have
   * changed.
   */
  applied(shard: number, index: number, queues?: readonly CatalogLine[]): void {
    this.#applied[shard] = index;
    if (queues === undefined) return;
    const text = catalogText(queues);
    if (text !== this.#catalog.last) this.#catalog.write(index, text);
  }

  /** Records that a client has observed the effect of an entry. */
  told(shard: number, index: number): void {
    this.#told[shard] = Math.max(this.#told[shard]!, index);
  }

  /**
   * Checks a confirmed queue creation or deletion against the catalog, and records that the client
   * has observed it.
   */
  toldOfQueue(asked: ObservedIndexes, name: string, isThere: boolean): void {
    const index = this.#findCatalog(asked, (text) => stateIn(text, name) === "ready" === isThere);
    const what = `${name} ${isThere ? "is ready" : "is deleted"}`;
    if (index === undefined) this.#violated("responses match the committed state", what, asked, 0);
    this.told(0, index);
  }

  /**
   * Call at the start of a request. Returns the oldest log indexes that its response may reflect.
   */
  ask(): ObservedIndexes {
    return [...this.#told];
  }

  /** Checks the queue counts that a client received. */
  gotReport(asked: ObservedIndexes, { name, id, settings, partitions }: QueueReport): void {
    const isThere = stateIn(this.#catalog.last, name, id) === "ready";
    if (isThere && partitions.length < settings.partitions) {
      const what = `${partitions.length} of ${settings.partitions} partitions of ${name} (${id})`;
      this.#violated("a queue that is ready has all its partitions", what, asked, 0);
    }
    for (const report of partitions) {
      const { partitionId, shard: named } = report;
      // The partition may have moved since the client located it, in which case another shard
      // responded.
      const shard = [named, ...this.#conservation.keys()]
        .find((one) => this.#findCounts(asked, one, report) !== undefined) ?? named;
      const index = this.#findCounts(asked, shard, report);
      if (index === undefined) {
        const before = countsText(this.#conservation[shard]!.at(partitionId, asked[shard]!));
        const what =
          `partition ${partitionId} of ${name} (${id}): ${countsText(report)}; when it ` +
          `was requested, ${before}`;
        this.#violated("reads are linearizable", what, asked, shard);
      }
      this.told(shard, index);
    }
    this.#world.counters.add("client: counts read");
  }

  /** The first entry of a shard after which the partition's counts matched the report. */
  #findCounts(asked: ObservedIndexes, shard: number, report: PartitionReport): number | undefined {
    const ledger = this.#conservation[shard]!;
    return ledger.find(report.partitionId, report, asked[shard]!, this.#applied[shard]!);
  }

  /** Checks the queue list that a client received. */
  gotList(asked: ObservedIndexes, queues: readonly CatalogLine[]): void {
    const list = catalogText(queues);
    const index = this.#findCatalog(asked, (text) => (text ?? "") === list);
    if (index === undefined) this.#violated("reads are linearizable", `[${list}]`, asked, 0);
    this.told(0, index);
    this.#world.counters.add("client: lists of queues read");
  }

  /** Checks a "queue not found" response. */
  gotNotFound(asked: ObservedIndexes, name: string): void {
    const index = this.#findCatalog(asked, (text) => stateIn(text, name) !== "ready");
    if (index === undefined) {
      this.#violated("reads are linearizable", `no queue ${name}`, asked, 0);
    }
    this.told(0, index);
    this.#world.counters.add("client: queues not found in reads");
  }

  #findCatalog(
    asked: ObservedIndexes,
    isMeant: (text: string | undefined) => boolean,
  ): number | undefined {
    return this.#catalog.find(asked[0]!, this.#applied[0]!, isMeant);
  }

  #violated(invariant: string, what: string, asked: ObservedIndexes, shard: number): never {
    throw this.#world.violated(
      invariant,
      `${what}: never true in shard ${shard} from entry ${asked[shard]} to ${this.#applied[shard]}`,
    );
  }
}

/**
 * Formats the catalog for comparison. It omits reply queues, because clients never see them listed.
 */
function catalogText(queues: readonly CatalogLine[]): string {
  const lines = queues.filter(({ name }) => !isReplyQueue(name))
    .map(({ id, name, state }) => `${name}:${id}:${state}`);
  return lines.sort().join(" ");
}

/** The state of a queue in the text of the catalog. */
function stateIn(catalog: string | undefined, name: string, id?: number): string | undefined {
  const start = id === undefined ? `${name}:` : `${name}:${id}:`;
  return catalog?.split(" ").find((one) => one.startsWith(start))?.split(":")[2];
}
