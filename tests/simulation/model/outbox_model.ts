/**
 * Models a shard's outbox: messages in transit to other queues. They are dead letters, fan-out
 * copies, messages published with an ack, redriven dead letters, or replays of acked messages.
 *
 * The model derives the outbox contents from the log, and takes only the transfer ids from the
 * queue machine. Each message arrives once, unchanged and in id order for its target, and leaves
 * the outbox only afterward.
 *
 * @module
 */

import {
  type CommandOf,
  DEFAULT_LIMITS,
  type Transfer,
  type TransferTarget,
} from "../../../server/queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import { isEphemeral } from "./fan_out_model.ts";
import {
  type DeadLetterInfo,
  deadLetterOrigin,
  nameOfAlive,
  nameOfDead,
  nameOfReplay,
} from "./message_name.ts";
import type { ShardHost } from "./shard_host.ts";

/** A message in transit. */
interface Traveller {
  /** Its name in the target queue. */
  readonly name: string;
  readonly target: TransferTarget;
  readonly isDead: boolean;
  /** Whether it is redriven or replayed, and so must not fan out again in its target queue. */
  readonly comesBack?: boolean;
  readonly isFromTopic?: boolean;
  readonly isMember?: boolean;
}

/** An acked message that is being replayed. */
export type ReplaySource = NonNullable<Transfer["replayOf"]>;

/** The outbox of a shard. */
export class OutboxModel {
  readonly #host: Pick<ShardHost, "violated">;
  /** The messages in the outbox, by transfer id. */
  readonly #waiting = new Map<number, Traveller & { readonly origin: string }>();
  /**
   * Messages that the current entry must add to the outbox, by origin. They have no transfer id
   * yet.
   */
  readonly #leaving = new Map<string, Traveller>();
  /**
   * Dead letters that a background redrive must add to the outbox, in order, each with the index of
   * its entry.
   */
  #redriven: (Traveller & { readonly entryIndex: number })[] = [];
  /**
   * Purged transfers, and copies for deleted queues. A transfer that was under way may still reach
   * the old partition.
   */
  readonly #dropped = new Map<number, Traveller>();
  /** By transfer id: how many others had arrived before it. */
  readonly #arrived = new Map<number, number>();
  #newestId = 0;
  /** The number of ids that the current entry has both assigned and purged. */
  #purgedIds = 0;

  constructor(host: Pick<ShardHost, "violated">) {
    this.#host = host;
  }

  /** Number of messages in transit. */
  get size(): number {
    return this.#waiting.size;
  }

  get arrivedCount(): number {
    return this.#arrived.size;
  }

  /** How many transfers arrived before this one; `Infinity` if it has not arrived. */
  arrivalRankOf(id: number): number {
    return this.#arrived.get(id) ?? Infinity;
  }

  /** The messages in the outbox, including any that have arrived. */
  list(): { id: number; name: string; target: TransferTarget }[] {
    return Array.from(this.#waiting, ([id, { name, target }]) => ({ id, name, target }));
  }

  /** Records a dead letter. */
  bury(id: string, death: DeadLetterInfo, queue: string): void {
    const target = { queue, partition: 0 };
    this.#leaving.set(deadLetterOrigin(death), {
      // A routed dead letter can be dead-lettered again, which replaces its headers.
      name: nameOfDead(nameOfAlive(id), death),
      target,
      isDead: true,
    });
  }

  /** Records a message published with an ack. */
  post(
    entryIndex: number,
    position: number,
    id: string,
    target: TransferTarget,
    comesBack = false,
  ): void {
    this.#leaving.set(`${entryIndex}/${position}`, { name: id, target, isDead: false, comesBack });
  }

  /** Whether a dead letter for a partition must wait for outbox capacity. */
  isFullFor({ queue, partition }: TransferTarget, level: number): boolean {
    const coming = [...this.#waiting.values(), ...this.#redriven];
    const isSame = ({ target }: Traveller) =>
      target.queue === queue && target.partition === partition;
    const { outboxTransfers } = DEFAULT_LIMITS;
    const { length } = coming.filter(isSame);
    if (level < 4) return length >= (outboxTransfers / 2 - coming.length) / 50;
    const targets = coming.map(({ target }) => target);
    const queues = new Set(targets.map((one) => one.queue)).size;
    const own = targets.filter((one) => one.queue === queue).map((one) => one.partition);
    const share = Math.min(
      outboxTransfers / 100,
      outboxTransfers / 10 / queues / new Set(own).size,
    );
    return length > 0 && length + 1 > share;
  }

  /** Records a dead letter moved by a background redrive. */
  redrive(entryIndex: number, name: string, target: TransferTarget): void {
    this.#redriven.push({ entryIndex, name, target, isDead: false, comesBack: true });
  }

  /** Records a replayed message. */
  revive(id: string, from: ReplaySource): void {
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
   * Compares what an entry added to the outbox with what it should have added. `copied` returns the
   * name of the next fan-out copy of a message in a given entry.
   */
  compare(
    entry: Entry,
    transfers: readonly Transfer[],
    copied: (target: TransferTarget, entryIndex: number) => string | undefined = () => undefined,
  ): void {
    const lastOffsets = new Map<string, number>();
    for (const { id, target, entryIndex, position, death, replayOf, as, topic } of transfers) {
      this.#skipPurgedIds(id);
      if (as === "copy") {
        const name = copied(target, entryIndex);
        const isFromTopic = topic !== undefined;
        if (name === undefined || id !== this.#newestId + 1) {
          const what = `${id} of entry ${entryIndex} for ${target.queue}/${target.partition}`;
          this.#host.violated("each message is copied once, in order", entry, what);
        }
        this.#newestId = id;
        this.#waiting.set(id, { name, target, isDead: false, isFromTopic, origin: `copy ${id}` });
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
        : deadLetterOrigin(death);
      if (replayOf !== undefined) {
        const partition = `${replayOf.queue}/${replayOf.partition}`;
        if (replayOf.offset <= (lastOffsets.get(partition) ?? -1)) {
          this.#host.violated("acked messages are replayed in order", entry, `${id} ${origin}`);
        }
        lastOffsets.set(partition, replayOf.offset);
      }
      const inTransit = this.#leaving.get(origin);
      const isSame = inTransit?.target.queue === target.queue &&
        inTransit.target.partition === target.partition;
      if (!isSame || id !== this.#newestId + 1) {
        this.#host.violated(
          "a dead letter or ack-published message enters the outbox once",
          entry,
          `${id} ${origin}`,
        );
      }
      this.#newestId = id;
      this.#leaving.delete(origin);
      this.#waiting.set(id, { ...inTransit!, origin, isMember: as === "member" });
    }
    this.#skipPurgedIds(Infinity);
    for (const { name } of this.#redriven) {
      this.#host.violated("a redriven message is in transit", entry, name);
    }
    for (const [origin, { name }] of this.#leaving) {
      this.#host.violated(
        "a dead letter or ack-published message is in transit",
        entry,
        `${name}, from ${origin}`,
      );
    }
  }

  /**
   * Checks transfers that arrive at a partition. Returns how many are dead letters, and whether any
   * is redriven or replayed.
   */
  arrive(
    entry: Entry,
    target: TransferTarget,
    firstId: number,
    lastId: number,
    names: readonly string[],
  ): { readonly dead: number; readonly comeBack: boolean } {
    let count = 0;
    const lane = [...this.#dropped, ...this.#waiting].filter((
      [id, { target: { queue, partition } }],
    ) => id >= firstId && id <= lastId && queue === target.queue && partition === target.partition)
      .sort(([a], [b]) => a - b)
      // A transfer that was read after a purge has only the members that the purge spared.
      .filter(([id, { name }]) => (!this.#dropped.has(id) || names[count] === name) && ++count);
    const expected = lane.map(([, { name }]) => name);
    if (names.join() !== expected.join()) {
      this.#host.violated("messages in transit arrive", entry, `${names} should be ${expected}`);
    }
    for (const [id, { name }] of lane) {
      if (this.#arrived.has(id)) {
        this.#host.violated(
          "a message moves once",
          entry,
          `transfer ${id}, ${name}, was there before`,
        );
      }
      this.#arrived.set(id, this.#arrived.size);
    }
    return {
      dead: lane.filter(([, { isDead }]) => isDead).length,
      comeBack: lane.some(([, { comesBack }]) => comesBack),
    };
  }

  /** Redirects the dead letter of a failed request to the requester's reply queue. */
  answer(entry: Entry, id: number, queue: string): void {
    const { origin, ...inTransit } = this.#waiting.get(id) ?? {};
    if (origin === undefined) return;
    this.done(entry, [id]);
    this.#leaving.set(origin, { ...inTransit as Traveller, target: { queue, partition: 0 } });
  }

  /**
   * Drops routed dead letters, or sends them to the queues that their routing keys name. The
   * machine stops at the first that lacks capacity; `transfers` shows how far it got.
   */
  divert(
    entry: Entry,
    { ids, queues }: CommandOf<"divertDeadLetters">,
    transfers: readonly Transfer[],
  ): void {
    for (const [at, id] of ids.entries()) {
      const { origin, ...inTransit } = this.#waiting.get(id) ?? {};
      const queue = queues[at]!;
      if (origin === undefined) continue;
      // No workload has a dead-letter cycle, so only a deleted target explains a drop.
      if (queue === "") this.done(entry, [id]);
      else if (transfers.some(({ death }) => death && deadLetterOrigin(death) === origin)) {
        this.#waiting.delete(id);
        this.#leaving.set(origin, { ...inTransit as Traveller, target: { queue, partition: 0 } });
      } else return;
    }
  }

  /**
   * Reroutes transfers to their keys' new partition. It is a violation if that partition has
   * already accepted a later transfer.
   */
  reroute(entry: Entry, { queue, from, to, ids, takenId }: CommandOf<"rerouteTransfers">): void {
    for (const id of ids) {
      const inTransit = this.#waiting.get(id);
      if (inTransit?.target.queue !== queue || inTransit.target.partition !== from) continue;
      if (this.#arrived.has(id)) this.#host.violated("a message moves once", entry, inTransit.name);
      if (id <= takenId && !isEphemeral(queue)) {
        this.#host.violated("nothing overtakes a rerouted transfer", entry, inTransit.name);
      }
      this.#waiting.set(id, { ...inTransit, target: { queue, partition: to } });
    }
  }

  /** Drops the copies from topics to a deleted queue. */
  dropTopicCopies(queue: string): void {
    for (const [id, inTransit] of this.#waiting) {
      if (!inTransit.isFromTopic || inTransit.target.queue !== queue) continue;
      this.#waiting.delete(id);
      this.#dropped.set(id, inTransit);
    }
  }

  /** Purges the transfers to a queue, and returns the names of their messages. */
  purge(queue: string): string[] {
    const lost = [...this.#waiting].filter(([, one]) =>
      one.target.queue === queue && !one.isMember
    );
    for (const [id, inTransit] of lost) {
      this.#waiting.delete(id);
      this.#dropped.set(id, inTransit);
    }
    // Time passes before a command, so the purge's own entry can have added transfers.
    const fresh = [...this.#leaving].filter(([, one]) => one.target.queue === queue);
    for (const [origin] of fresh) this.#leaving.delete(origin);
    this.#purgedIds += fresh.length;
    return [...lost, ...fresh].map(([, { name }]) => name);
  }

  #skipPurgedIds(nextId: number): void {
    for (; this.#purgedIds > 0 && this.#newestId + 1 < nextId; this.#purgedIds--) this.#newestId++;
  }

  /** Removes completed transfers from the outbox. */
  done(entry: Entry, ids: readonly number[]): void {
    for (const id of ids) {
      const inTransit = this.#waiting.get(id);
      if (inTransit === undefined) continue;
      if (!this.#arrived.has(id) && !isEphemeral(inTransit.target.queue)) {
        this.#host.violated(
          "a transfer leaves the outbox only after it arrives",
          entry,
          inTransit.name,
        );
      }
      this.#waiting.delete(id);
    }
  }
}

function placeOf({ queue, partition, offset }: ReplaySource): string {
  return `${queue}/${partition}/${offset}`;
}
