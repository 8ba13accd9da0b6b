/**
 * Copies the users of shard 0 to all other shards.
 *
 * Each shard's response reports its user revision, and the shard then receives the changes since. A
 * new leader first probes each shard with an empty change set at its own revision.
 *
 * @module
 */

import type { LogFields } from "../common/logger.ts";
import { Reconciler, type Waiter } from "./reconciler.ts";

/** Runs on the leader of shard 0. A task is a shard ID. */
export class AccessReconciler extends Reconciler<number> {
  protected override readonly failureMessage = "Failed to copy users to a shard; retrying";
  /** By shard: its last reported revision. */
  readonly #revisions = new Map<number, number>();
  /**
   * How many shards need the users. Shards that are being added count only once a caller waits for
   * them, because they may not be running until then.
   */
  #shardCount = 0;

  protected override reset(): void {
    this.#revisions.clear();
    this.#shardCount = 0;
  }

  /** Calls back when all shards have the current users. */
  whenCopied(notify: Waiter): void {
    const { access: { revision }, shardNumbers } = this.shard.machine;
    this.#shardCount = shardNumbers!.coming;
    this.when(() => this.#behind(revision).next().done === true, notify);
    this.check();
  }

  protected override tasks(): Iterable<number> {
    return this.#behind(this.shard.machine.access.revision);
  }

  protected override async execute(shard: number): Promise<void> {
    const { access } = this.shard.machine;
    const changes = access.changesSince(this.#revisions.get(shard) ?? access.revision);
    this.#revisions.set(shard, await this.host.client.copyUsers(shard, changes));
  }

  protected override fieldsOf(shard: number): LogFields {
    return { shard };
  }

  /** The shards that are behind `revision`. */
  *#behind(revision: number): Generator<number, void> {
    const shardCount = this.host.shardCount();
    for (let shard = 1; shard < Math.max(shardCount, this.#shardCount); shard++) {
      // A new shard must respond even if there are no users, to show that it is running.
      const has = this.#revisions.get(shard) ?? (shard < shardCount ? 0 : -1);
      if (has < revision) yield shard;
    }
  }
}
