/**
 * The outbox of a shard: messages on their way to other queues. They have died, were published with an
 * ack, or were acked and are replayed.
 *
 * The model knows from the log which messages must be in the outbox. Only their ids come from the queue
 * machine. Each message arrives once and unchanged, in the order of the ids for its target, and leaves
 * the outbox only after that.
 *
 * @module
 */

import {
  type CommandOf,
  DEFAULT_LIMITS,
  type Transfer,
  type TransferTarget,
} from "../../../queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import { isFleeting } from "./copies_model.ts";
import { type KnownDeath, nameOfDead, nameOfReplay, originOfDeath } from "./message_name.ts";
import type { ShardHost } from "./shard_host.ts";

/** A message on its way. */
interface Traveller {
  /** What it will be called there. */
  readonly name: string;
  readonly target: TransferTarget;
  readonly isDead: boolean;
  /** Whether it comes back to a queue, and is not copied again there. */
  readonly comesBack?: boolean;
}

/** A message that was acked, and is on its way back. */
export type Returning = NonNullable<Transfer["replayOf"]>;

/** The outbox of a shard. */
export class OutboxModel {
  readonly #host: Pick<ShardHost, "violated">;
  /** By id. */
  readonly #waiting = new Map<number, Traveller & { readonly origin: string }>();
  /** From the present entry, by their origin: they have no id yet. */
  readonly #leaving = new Map<string, Traveller>();
  /** The same for dead letters that are redriven, each with its entry; in their order. */
  #redriven: (Traveller & { readonly entryIndex: number })[] = [];
  readonly #arrived = new Set<number>();
  #newestId = 0;

  constructor(host: Pick<ShardHost, "violated">) {
    this.#host = host;
  }

  /** How many messages are on their way. */
  get size(): number {
    return this.#waiting.size;
  }

  /** A message has died. */
  bury(id: string, death: KnownDeath, queue: string): void {
    const target = { queue, partition: 0 };
    this.#leaving.set(originOfDeath(death), { name: nameOfDead(id, death), target, isDead: true });
  }

  /** A message was published with an ack. */
  post(
    entryIndex: number,
    position: number,
    id: string,
    target: TransferTarget,
    comesBack = false,
  ): void {
    this.#leaving.set(`${entryIndex}/${position}`, { name: id, target, isDead: false, comesBack });
  }

  /** Whether a dead letter for a partition has to wait for room. */
  isFullFor({ queue, partition }: TransferTarget): boolean {
    const coming = [...this.#waiting.values(), ...this.#redriven];
    const isSame = ({ target }: Traveller) =>
      target.queue === queue && target.partition === partition;
    const { outboxTransfers } = DEFAULT_LIMITS;
    return coming.filter(isSame).length >= (outboxTransfers / 2 - coming.length) / 50;
  }

  /** A dead letter comes back by itself. */
  redrive(entryIndex: number, name: string, target: TransferTarget): void {
    this.#redriven.push({ entryIndex, name, target, isDead: false, comesBack: true });
  }

  /** An acked message comes back. */
  revive(id: string, from: Returning): void {
    const { queue, partition } = from;
    const name = nameOfReplay(id, placeOf(from));
    this.#leaving.set(`replay ${placeOf(from)}`, {
      name,
      target: { queue, partition },
      isDead: false,
      comesBack: true,
    });
  }

  /**
   * Compares what an entry has put into the outbox with what it must have put there. `copied` tells the name of the
   * next copy of a message in some entry.
   */
  compare(
    entry: Entry,
    transfers: readonly Transfer[],
    copied: (target: TransferTarget, entryIndex: number) => string | undefined = () => undefined,
  ): void {
    const lastOffsets = new Map<string, number>();
    for (const { id, target, entryIndex, position, death, replayOf, as } of transfers) {
      if (as === "copy") {
        const name = copied(target, entryIndex);
        if (name === undefined || id !== this.#newestId + 1) {
          const what = `${id} of entry ${entryIndex} for ${target.queue}/${target.partition}`;
          this.#host.violated("each message is copied once, in order", entry, what);
        }
        this.#newestId = id;
        this.#waiting.set(id, { name, target, isDead: false, origin: `copy ${id}` });
        continue;
      }
      if (as === "redrive") {
        const next = this.#redriven.shift();
        const isSame = next?.entryIndex === entryIndex && next.target.queue === target.queue &&
          next.target.partition === target.partition;
        if (!isSame || id !== this.#newestId + 1) {
          const what = `${id} of entry ${entryIndex}, and not ${next?.name}`;
          this.#host.violated("each dead letter is redriven once, in order", entry, what);
        }
        this.#newestId = id;
        this.#waiting.set(id, { ...next!, origin: `redrive ${id}` });
        continue;
      }
      const origin = replayOf !== undefined
        ? `replay ${placeOf(replayOf)}`
        : death === undefined
        ? `${entryIndex}/${position}`
        : originOfDeath(death);
      if (replayOf !== undefined) {
        const partition = `${replayOf.queue}/${replayOf.partition}`;
        if (replayOf.offset <= (lastOffsets.get(partition) ?? -1)) {
          this.#host.violated("what was acked comes back in order", entry, `${id} ${origin}`);
        }
        lastOffsets.set(partition, replayOf.offset);
      }
      const traveller = this.#leaving.get(origin);
      const isSame = traveller?.target.queue === target.queue &&
        traveller.target.partition === target.partition;
      if (!isSame || id !== this.#newestId + 1) {
        this.#host.violated(
          "what dies or is posted goes into the outbox once",
          entry,
          `${id} ${origin}`,
        );
      }
      this.#newestId = id;
      this.#leaving.delete(origin);
      this.#waiting.set(id, { ...traveller!, origin });
    }
    for (const { name } of this.#redriven) {
      this.#host.violated("what is redriven is on its way", entry, name);
    }
    for (const [origin, { name }] of this.#leaving) {
      this.#host.violated("what dies or is posted is on its way", entry, `${name}, from ${origin}`);
    }
  }

  /**
   * Messages have arrived at a partition. Returns how many of them are dead letters, and whether they come back to their
   * queue.
   */
  arrive(
    entry: Entry,
    target: TransferTarget,
    firstId: number,
    lastId: number,
    names: readonly string[],
  ): { readonly dead: number; readonly comeBack: boolean } {
    const lane = [...this.#waiting].filter(([id, { target: { queue, partition } }]) =>
      id >= firstId && id <= lastId && queue === target.queue && partition === target.partition
    );
    const expected = lane.map(([, { name }]) => name);
    if (names.join() !== expected.join()) {
      this.#host.violated("what is on its way arrives", entry, `${names} should be ${expected}`);
    }
    for (const [id, { name }] of lane) {
      if (this.#arrived.has(id)) {
        this.#host.violated(
          "a message moves once",
          entry,
          `transfer ${id}, ${name}, was there before`,
        );
      }
      this.#arrived.add(id);
    }
    return {
      dead: lane.filter(([, { isDead }]) => isDead).length,
      comeBack: lane.some(([, { comesBack }]) => comesBack),
    };
  }

  /** A request has died, and its letter goes on to who has asked. */
  answer(entry: Entry, id: number, queue: string): void {
    const { origin, ...traveller } = this.#waiting.get(id) ?? {};
    if (origin === undefined) return;
    this.done(entry, [id]);
    this.#leaving.set(origin, { ...traveller as Traveller, target: { queue, partition: 0 } });
  }

  /** Messages follow their keys to another partition. No later transfer may have overtaken them there. */
  reroute(entry: Entry, { queue, from, to, ids, takenId }: CommandOf<"rerouteTransfers">): void {
    for (const id of ids) {
      const traveller = this.#waiting.get(id);
      if (traveller?.target.queue !== queue || traveller.target.partition !== from) continue;
      if (this.#arrived.has(id)) this.#host.violated("a message moves once", entry, traveller.name);
      if (id <= takenId && !isFleeting(queue)) {
        this.#host.violated("nothing overtakes a rerouted transfer", entry, traveller.name);
      }
      this.#waiting.set(id, { ...traveller, target: { queue, partition: to } });
    }
  }

  /** Messages leave the outbox. */
  done(entry: Entry, ids: readonly number[]): void {
    for (const id of ids) {
      const traveller = this.#waiting.get(id);
      if (traveller === undefined) continue;
      if (!this.#arrived.has(id) && !isFleeting(traveller.target.queue)) {
        this.#host.violated("only what has arrived leaves the outbox", entry, traveller.name);
      }
      this.#waiting.delete(id);
    }
  }
}

function placeOf({ queue, partition, offset }: Returning): string {
  return `${queue}/${partition}/${offset}`;
}
