/**
 * Aborts a restore whose client has stopped renewing its lease, so that a killed `flowmq restore`
 * neither blocks queue names nor holds disk space.
 *
 * Renewals are not replicated. A new leader restarts every lease, so a lease may expire late, but
 * never early.
 *
 * @module
 */

import { RESTORE_LEASE_MS } from "../../../lib/wire/messages/restore_messages.ts";
import type { LogFields } from "../common/logger.ts";
import { Reconciler } from "./reconciler.ts";

/** Runs on the leader of shard 0. A task is the ID of a restore whose lease has expired. */
export class RestoreReconciler extends Reconciler<string> {
  protected override readonly failureMessage = "Failed to abort an abandoned restore; retrying";
  /** By restore ID: the time of the last renewal, in monotonic time. */
  readonly #renewedAtMs = new Map<string, number>();

  protected override reset(): void {
    this.#renewedAtMs.clear();
  }

  renew(restoration: string): void {
    if (!this.#renewedAtMs.has(restoration)) return;
    this.#renewedAtMs.set(restoration, this.host.clock.monotonic());
  }

  /** The time since the last renewal, or since this node became the leader. */
  idleMs(restoration: string): number {
    const nowMs = this.host.clock.monotonic();
    return Math.floor(nowMs - (this.#renewedAtMs.get(restoration) ?? nowMs));
  }

  protected override *tasks(): Generator<string> {
    const open = this.shard.machine.catalog!.restorations;
    for (const id of this.#renewedAtMs.keys()) if (!open.has(id)) this.#renewedAtMs.delete(id);
    for (const [id, { isLeased }] of open) {
      if (!isLeased) continue;
      if (!this.#renewedAtMs.has(id)) this.#renewedAtMs.set(id, this.host.clock.monotonic());
      const leftMs = RESTORE_LEASE_MS - this.idleMs(id);
      if (leftMs > 0) this.checkIn(leftMs);
      else yield id;
    }
  }

  protected override async execute(restoration: string): Promise<void> {
    const outcome = await new Promise<string>((resolve) => {
      this.shard.proposeOwn({ kind: "abortRestoration", restoration }, ({ kind }) => resolve(kind));
    });
    if (outcome !== "applied") throw new Error(`The command was not applied: ${outcome}`);
    this.host.log.warn("Aborted a restore because its client stopped responding", { restoration });
  }

  protected override fieldsOf(restoration: string): LogFields {
    return { restoration };
  }
}
