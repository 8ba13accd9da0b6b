/**
 * Deletes queues that nobody has consumed from for as long as their setting `removeUnusedMs` says.
 *
 * The shards note when their partitions were used last (`broker/clients/last_uses.ts`). The keeper asks them now and then,
 * and remembers since when a queue has given the same answer. That is not in the log. So with another leader of shard 0,
 * or of a shard where the queue lives, the time begins anew: a queue may live longer, and never shorter.
 *
 * @module
 */

import type { QueueInfo } from "../../queue/mod.ts";
import type { LastUse } from "../cluster/internal_client.ts";
import { messageOf } from "../../runtime/thrown.ts";
import { Keeper } from "./keeper.ts";

/** What is known of a queue. */
interface Watched {
  /** Its info: if that has changed, the time begins anew. */
  readonly queue: QueueInfo;
  /** When its partitions were used last; `undefined` while it is in use. */
  readonly lastUses: string | undefined;
  /** Since when that is so, in monotonic time. */
  readonly sinceMs: number;
  /** When its shards are asked again, in monotonic time. */
  readonly askAtMs: number;
}

/** Pause between two rounds, in milliseconds. */
const ROUND_MS = 1_000;

/** The shards are asked so many times until a queue ends, and at least once in so many milliseconds. */
const QUESTIONS = 8;
const ASK_MS_MAX = 60 * 60 * 1_000;

/** The most partitions in one question. */
const PARTITIONS_MAX = 10_000;

/** The keeper of all queues, beside shard 0. It has one task: a round. */
export class UnusedKeeper extends Keeper<"look"> {
  protected override readonly failure = "Could not see yet whether queues are used";
  /** The names of such queues; `undefined` until the catalog was gone through, once for each time of leading. */
  #names: Set<string> | undefined;
  /** By name. */
  readonly #watched = new Map<string, Watched>();

  override lead(leading: boolean): void {
    this.#names = undefined;
    this.#watched.clear();
    super.lead(leading);
  }

  /** A queue that ends when it is unused was made or changed. */
  watch(queue: string): void {
    this.#names?.add(queue);
  }

  protected override tasks(): readonly "look"[] {
    if (this.#names?.size === 0 || this.willLook) return [];
    this.lookIn(ROUND_MS);
    return ["look"];
  }

  /** Asks about some queues, and deletes those whose time is over. */
  protected override async carryOut(_task: "look", term: AbortSignal): Promise<void> {
    const askedMs = this.host.clock.monotonic();
    const queues = this.#toAskAbout(askedMs);
    if (queues.length === 0) return;
    const lastUses = await this.#ask(queues);
    if (term.aborted) return;
    for (const queue of queues) {
      const uses = queue.partitions.map(({ id }) => lastUses.get(id));
      // A shard that has not answered is asked again in the next round.
      if (!uses.includes(undefined)) this.#judge(queue, uses as LastUse[], askedMs);
    }
  }

  #toAskAbout(nowMs: number): QueueInfo[] {
    const catalog = this.shard.machine.catalog!;
    this.#names ??= new Set(
      catalog.list().filter(({ settings }) => settings.removeUnusedMs > 0).map(({ name }) => name),
    );
    const queues: QueueInfo[] = [];
    for (const name of this.#names) {
      const queue = catalog.find(name);
      const watched = this.#watched.get(name);
      const isMeant = queue !== undefined && queue.state !== "deleting" &&
        queue.settings.removeUnusedMs > 0;
      if (!isMeant) {
        this.#names.delete(name);
        this.#watched.delete(name);
      } else if (
        queue.state === "ready" && !(watched?.queue === queue && nowMs < watched.askAtMs)
      ) {
        queues.push(queue);
      }
    }
    return queues;
  }

  /** Asks the shards of queues when each partition was used last. Some may not answer. */
  async #ask(queues: readonly QueueInfo[]): Promise<ReadonlyMap<number, LastUse>> {
    const partitions = Map.groupBy(queues.flatMap((queue) => queue.partitions), (one) => one.shard);
    const answers = new Map<number, LastUse>();
    await Promise.all(Array.from(partitions, async ([shard, ofShard]) => {
      for (let at = 0; at < ofShard.length; at += PARTITIONS_MAX) {
        const ids = ofShard.slice(at, at + PARTITIONS_MAX).map(({ id }) => id);
        try {
          const lastUses = await this.host.client.lastUses(shard, ids);
          for (const [i, id] of ids.entries()) answers.set(id, lastUses[i]!);
        } catch (error) {
          return this.host.log.debug(this.failure, { shard, error: messageOf(error) });
        }
      }
    }));
    return answers;
  }

  /** @param askedMs When its shards were asked. */
  #judge(queue: QueueInfo, uses: readonly LastUse[], askedMs: number): void {
    const nowMs = this.host.clock.monotonic();
    const { name, settings: { removeUnusedMs } } = queue;
    const watched = this.#watched.get(name);
    const lastUses = uses.includes(null) ? undefined : uses.join();
    const isUnused = watched?.queue === queue && lastUses !== undefined &&
      lastUses === watched.lastUses;
    const sinceMs = isUnused ? watched.sinceMs : nowMs;
    const leftMs = sinceMs + removeUnusedMs - askedMs;
    if (isUnused && leftMs <= 0) return this.#delete(queue, askedMs - sinceMs);
    const askAtMs = nowMs + Math.min(leftMs, removeUnusedMs / QUESTIONS, ASK_MS_MAX);
    this.#watched.set(name, { queue, lastUses, sinceMs, askAtMs });
  }

  #delete({ name, id: queueId, revision }: QueueInfo, unusedMs: number): void {
    this.#watched.delete(name);
    // Not if somebody changes the queue at this moment, or has made it anew.
    this.shard.proposeOwn({ kind: "deleteQueue", name, queueId, revision }, (outcome) => {
      if (outcome.kind !== "applied" || outcome.reply.kind !== "ok") return;
      this.host.log.info("A queue was removed that nobody has consumed from", {
        queue: name,
        unusedMs: Math.round(unusedMs),
      });
    });
  }
}
