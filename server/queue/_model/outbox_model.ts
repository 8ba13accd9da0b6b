/**
 * The outbox of the reference model: a list of messages in transit to other queues.
 *
 * @module
 */

import type { CommandOf } from "../../../format/commands.ts";
import type { Transfer, TransferTarget } from "../../../format/transfer.ts";

export class OutboxModel {
  /** Sorted by id. */
  transfers: Transfer[] = [];
  readonly #max: number;
  readonly #deadLettersMax: number;
  readonly #bytesMax: number;
  readonly #shard: { readonly level: number };
  #nextId = 1;

  constructor(
    max: number,
    deadLettersMax: number,
    bytesMax: number,
    shard: { readonly level: number },
  ) {
    this.#bytesMax = bytesMax;
    this.#shard = shard;
    this.#max = max;
    this.#deadLettersMax = deadLettersMax;
  }

  get #hasShares(): boolean {
    return this.#shard.level >= 4;
  }

  /**
   * Without shares, copies and replays stop when the outbox is half full, leaving the rest to dead
   * letters and ack-and-publish commands.
   */
  get isHalfFull(): boolean {
    return !this.#hasShares && this.transfers.length * 2 >= this.#max;
  }

  /** Whether a partition has no transfers, or stays within its share with `count` more. */
  #isWithinShare(to: TransferTarget, count = 1, extra = 0, max = Infinity): boolean {
    const all = [to, ...this.transfers.map(({ target }) => target)];
    const own = all.filter(({ queue }) => queue === to.queue).map(({ partition }) => partition);
    const waiting = own.filter((partition) => partition === to.partition).length - 1;
    const ofQueue = this.#max / 10 / new Set(all.map(({ queue }) => queue)).size + extra;
    return waiting === 0 || waiting + count <= Math.min(max, ofQueue / new Set(own).size);
  }

  #bytesTo({ queue, partition }: TransferTarget): number {
    return this.transfers
      .filter(({ target }) => target.queue === queue && target.partition === partition)
      .reduce((sum, { bytes = 0 }) => sum + bytes, 0);
  }

  /** Whether a partition is below a fraction of its share in bytes. */
  hasBytesFor(to: TransferTarget, fraction = 1 / 2): boolean {
    const own = this.transfers.filter(({ target }) => target.queue === to.queue);
    const partitions = new Set(own.map(({ target }) => target.partition)).size;
    return this.#bytesTo(to) < fraction * this.#bytesMax / partitions;
  }

  /** Whether a reply queue takes the notice of a failed or canceled request. */
  takesNotice(queue: string): boolean {
    return this.#bytesTo({ queue, partition: 0 }) < this.#bytesMax;
  }

  takesReplay(target: TransferTarget): boolean {
    if (!this.hasBytesFor(target)) return false;
    return this.#hasShares ? this.#isWithinShare(target) : !this.isHalfFull;
  }

  /** Whether it takes all messages of an ack. */
  takesAll(targets: readonly TransferTarget[]): boolean {
    if (!this.#hasShares) return this.hasCapacityFor(targets.length);
    return targets.every((to) => {
      const same = targets.filter((one) =>
        one.queue === to.queue && one.partition === to.partition
      );
      return this.hasBytesFor(to, 1) &&
        this.#isWithinShare(to, same.length, Math.min(1_024, this.#max / 10));
    });
  }

  /** The limit on copies in transit to one partition. */
  get capacityForCopies(): number {
    return (this.#max / 2 - this.transfers.length) / 50;
  }

  /**
   * Whether it has capacity for another message to a partition that could also wait, such as a
   * fan-out copy.
   */
  takesFor({ queue, partition }: TransferTarget, isFromTopic = false): boolean {
    if (this.#hasShares) return this.#isWithinShare({ queue, partition }, 1, 0, this.#max / 100);
    const lane = this.transfers.filter(({ target }) =>
      target.queue === queue && target.partition === partition
    );
    if (!isFromTopic) return lane.length < this.capacityForCopies;
    const { length } = this.transfers;
    return lane.length < Math.max((this.#max / 4 - length) / 50, (this.#max / 2 - length) / 5_000);
  }

  takesDeadLetter(queue: string, canWait = true): boolean {
    const lane = this.transfers.filter(({ target }) =>
      target.queue === queue && target.partition === 0
    );
    if (lane.length >= this.#deadLettersMax) return false;
    if (!this.#hasShares) return this.hasCapacityFor(lane.length + 1);
    if (canWait && !this.hasBytesFor({ queue, partition: 0 })) return false;
    return this.#isWithinShare({ queue, partition: 0 }) ||
      !canWait && lane.length + this.transfers.length < this.#max / 2;
  }

  hasCapacityFor(count: number): boolean {
    return this.transfers.length + count <= this.#max;
  }

  put(transfer: Omit<Transfer, "id">, bytes = 0): void {
    const size = this.#hasShares && bytes > 0 && { bytes };
    this.transfers.push({ id: this.#nextId++, ...transfer, ...size });
  }

  /** Forwards a dead-lettered request to the requester. */
  forwardToRequester(id: number, queue: string): void {
    const transfer = this.transfers.find((one) => one.id === id);
    if (transfer === undefined) return;
    this.done([id]);
    if (!this.takesNotice(queue)) return;
    const { id: _, ...letter } = transfer;
    const { checkpointIndex: __, blockToken: ___, ...death } = { ...letter.death! };
    this.put({ ...letter, ...letter.death && { death }, target: { queue, partition: 0 } });
  }

  /**
   * Moves transfers to another partition. One that would count as a duplicate there gets a new id.
   */
  reroute({ queue, from, to, ids, takenId }: CommandOf<"rerouteTransfers">): void {
    for (const id of ids) {
      const at = this.transfers.findIndex(({ id: own, target }) =>
        own === id && target.queue === queue && target.partition === from
      );
      if (at < 0) continue;
      this.transfers[at] = { ...this.transfers[at]!, target: { queue, partition: to } };
      if (id > takenId) continue;
      const { id: _, ...transfer } = this.transfers.splice(at, 1)[0]!;
      this.put(transfer);
    }
  }

  /** Drops dead letters, or gives them a queue, until one of those has no capacity. */
  divert({ ids, queues }: CommandOf<"divertDeadLetters">): void {
    for (const [at, id] of ids.entries()) {
      const queue = queues[at]!;
      const transfer = this.transfers.find((one) => one.id === id);
      if (queue === "") this.done([id]);
      else if (transfer?.death?.route !== undefined) {
        const isBusy = this.transfers.some(({ target }) =>
          target.queue === queue && target.partition === 0
        );
        if (isBusy && !this.takesDeadLetter(queue)) return;
        this.done([id]);
        const { id: _, death, ...letter } = transfer;
        const { byKey: __, ...route } = death.route!;
        this.put({ ...letter, target: { queue, partition: 0 }, death: { ...death, route } });
      }
    }
  }

  /** The queues that these transfers go to. */
  queuesOf(ids: readonly number[]): string[] {
    return ids.flatMap((id) => this.transfers.find((one) => one.id === id)?.target.queue ?? []);
  }

  done(ids: readonly number[]): void {
    this.transfers = this.transfers.filter(({ id }) => !ids.includes(id));
  }
}
