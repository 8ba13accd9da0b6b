/**
 * Corrects what a client assumes about the leases of a deliver frame: that they have the duration
 * that it knows, and that `deliveredLeaseShareMin` of it is left when the frame is sent.
 *
 * @module
 */

import { deliveredLeaseShareMin, encodePush } from "../../../lib/wire/mod.ts";
import type { ConsumerRef } from "../../queue/messages/effects.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { DeliveryBatch } from "./delivery_batch.ts";

export class LeaseNotices {
  readonly #shard: RunningShard;
  /** By link that has requested notices, and by consumer: the duration in its last notice. */
  readonly #reported = new WeakMap<ClientLink, WeakMap<object, number>>();

  constructor(shard: RunningShard) {
    this.#shard = shard;
  }

  enable(link: ClientLink): void {
    if (!this.#reported.has(link)) this.#reported.set(link, new WeakMap());
  }

  /**
   * Reports the queue's lease duration to a consumer that follows it, unless the client knows it.
   * This cannot wait for a delivery, because the client must extend its running jobs in time.
   */
  sendDuration(link: ClientLink | undefined, consumer: ConsumerRef, knownMs?: number): void {
    const { sessionId, consumerId, partitionId } = consumer;
    const reported = link && this.#reported.get(link);
    if (reported === undefined) return;
    const lease = this.#shard.machine.partition(partitionId)?.followedLease(sessionId, consumerId);
    if (lease === undefined || lease.leaseMs === (reported.get(lease.holder) ?? knownMs)) return;
    const { holder, leaseMs } = lease;
    reported.set(holder, leaseMs);
    const notice = { consumerId, partitionId, leftMs: leaseMs, leaseMs };
    link!.send(encodePush({ kind: "leaseNotice", ...notice }, this.#shard.id));
  }

  /** Call before sending the frame with a batch's deliveries from `first` up to its `next`. */
  sending(link: ClientLink, batch: DeliveryBatch, first: number): void {
    const reported = this.#reported.get(link);
    const { machine, id: shard } = this.#shard;
    if (reported === undefined) return;
    const { consumerId, partitionId } = batch;
    const partition = machine.partition(partitionId);
    if (partition === undefined) return;
    const termOf = (i: number) => partition.leaseTerm(batch.offset(i), batch.deliveryCount(i));
    const term = termOf(first);
    let endsAtMs = term?.endsAtMs ?? 0;
    for (let i = first + 1; i < batch.next && !batch.isInLeaseOrder; i++) {
      endsAtMs = Math.min(endsAtMs, termOf(i)?.endsAtMs ?? 0);
    }
    const leftMs = Math.max(0, endsAtMs - this.#shard.nowMs);
    if (term !== undefined) {
      const isKnown = reported.get(term.holder) === term.leaseMs;
      if (isKnown && leftMs >= term.leaseMs * deliveredLeaseShareMin) return;
      reported.set(term.holder, term.leaseMs);
    }
    const notice = { kind: "leaseNotice", consumerId, partitionId, leftMs } as const;
    link.send(encodePush({ ...notice, ...term && { leaseMs: term.leaseMs } }, shard));
  }
}
