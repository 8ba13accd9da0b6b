/**
 * Has the old partitions of a growing queue pass on what they know, and tells the catalog when one is drained.
 *
 * First the new partitions get the texts that are unique for a time (`inheritTexts`). An old partition takes no more
 * messages with those that have moved, so it passes them on once. Then the keeper asks the machine now and then which of
 * the old partitions have nothing more of what they had, and says so to shard 0, by `partitionDone` with the action
 * `drain`. So once the queue has grown, its new partitions know all texts.
 *
 * @module
 */

import {
  columnsOf,
  hasFeature,
  type PartitionIdentity,
  type PartitionInfo,
  type RememberedText,
} from "../../queue/mod.ts";
import { sleep } from "../../runtime/waiting.ts";
import { partitionOfHash } from "../../wire/mod.ts";
import type { LogFields } from "../common/logger.ts";
import { Keeper } from "./keeper.ts";

/** A partition that is drained, and the revision of its queue; or one that has to pass its texts on. */
interface Task {
  readonly partitionId: number;
  readonly revision?: number;
}

/** The shortest pause between two looks, in milliseconds. */
const LOOK_MS = 100;

/** A pause is at least this many times as long as the look before it: a look may go over all messages that wait. */
const REST_FACTOR = 20;

/** The most texts in one command, and those that are looked at in one go. */
const TEXTS_MAX = 1_000;
const TEXTS_AT_ONCE = 10_000;

/** The keeper of one shard. */
export class GrowthKeeper extends Keeper<Task> {
  protected override readonly failure = "Could not let a queue grow yet";
  /** By partition: the revision for which the catalog was told. */
  readonly #told = new Map<number, number>();
  /** By partition: how many there were before, when it passed its texts on. */
  readonly #passedOn = new Map<number, number>();

  override lead(leading: boolean): void {
    this.#forget();
    super.lead(leading);
  }

  protected override tasks(): readonly Task[] {
    const { machine } = this.shard;
    if (machine.drainingCount === 0) {
      this.#forget();
      return [];
    }
    if (this.willLook) return [];
    const { clock } = this.host;
    const beganMs = clock.monotonic();
    const silent = new Set(
      machine.draining().filter((one) => this.#isSilent(one)).map(({ id }) => id),
    );
    const drained = machine.drained(this.#told).filter((one) => !silent.has(one.partitionId));
    this.lookIn(Math.max(LOOK_MS, REST_FACTOR * (clock.monotonic() - beganMs)));
    return [...Array.from(silent, (partitionId) => ({ partitionId })), ...drained];
  }

  protected override keyOf({ partitionId }: Task): number {
    return partitionId;
  }

  protected override async carryOut(
    { partitionId, revision }: Task,
    term: AbortSignal,
  ): Promise<void> {
    if (revision === undefined) {
      await this.#passOn(partitionId, term);
      // It may be drained already.
      return this.lookIn(0);
    }
    const drained = { partitionId, action: "drain", revision } as const;
    await this.host.client.submit(0, { kind: "partitionDone", ...drained });
    this.#told.set(partitionId, revision);
  }

  protected override fieldsOf({ partitionId }: Task): LogFields {
    return { partition: partitionId };
  }

  #forget(): void {
    this.#told.clear();
    this.#passedOn.clear();
  }

  /** Whether a partition still has to pass its texts on. Before feature level 2 there are none. */
  #isSilent({ id, growingFrom }: PartitionIdentity): boolean {
    return hasFeature(this.shard.machine.level, "deduplicationWindows") &&
      this.#passedOn.get(id) !== growingFrom;
  }

  /** Lets the new partitions know the texts that have moved to them. */
  async #passOn(partitionId: number, term: AbortSignal): Promise<void> {
    const partition = this.shard.machine.partition(partitionId);
    if (partition?.identity.growingFrom === undefined) return;
    const { queueName, number, growingFrom } = partition.identity;
    const texts = partition.texts();
    const { partitions = [] } = await this.host.client.findQueue(queueName) ?? {};
    if (!partitions.some(({ id }) => id === partitionId)) {
      throw new Error(`Queue ${JSON.stringify(queueName)} was removed`);
    }
    const heirs = partitions.filter((one) => one.number >= growingFrom);
    const shares = new Map(heirs.map((heir) => [heir.number, [] as RememberedText[]]));
    const send = (heir: PartitionInfo, isLast: boolean) => {
      term.throwIfAborted();
      return this.host.client.submit(heir.shard, {
        kind: "inheritTexts",
        partitionId: heir.id,
        from: number,
        atMs: Math.floor(this.shard.nowMs),
        isLast,
        texts: columnsOf(shares.get(heir.number)!.splice(0)),
      });
    };
    let seen = 0;
    for (const one of texts) {
      if (++seen % TEXTS_AT_ONCE === 0) await sleep(this.host.clock, 0, term);
      // It has moved away in an earlier growth: another partition passes it on.
      if (partitionOfHash(one.placeHash, growingFrom) !== number) continue;
      const share = shares.get(partitionOfHash(one.placeHash, partitions.length));
      if (share?.push(one) === TEXTS_MAX) {
        await send(heirs.find((heir) => shares.get(heir.number) === share)!, false);
      }
    }
    await Promise.all(heirs.map((heir) => send(heir, true)));
    this.#passedOn.set(partitionId, growingFrom);
  }
}
