/**
 * Withdraws the deliveries for a client that has sent no request for a whole lease, so that a job
 * does not lose an attempt at each worker of a paused host. The deliveries are never sent, so a
 * wrong guess only costs the client a reattach.
 *
 * @module
 */

import type { ClientLink, SessionBindings } from "../cluster/client_link.ts";
import { encodeCommand } from "../../../lib/wire/mod.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { DeliveryBatch } from "./delivery_batch.ts";
import type { LivenessProbes } from "./liveness_probes.ts";

/**
 * A shorter silence proves nothing: a client pings at most every 100 ms, however short its lease.
 */
const SILENCE_MS_MIN = 250;

export class SilentConsumers {
  readonly #shard: RunningShard;
  readonly #bindings: SessionBindings;
  readonly #probes: LivenessProbes;
  /** By link of a client that pings while it is idle: the log time of its last request. */
  readonly #lastRequestMs = new WeakMap<ClientLink, number>();
  /** By link: the number of its commands that await their outcome. */
  readonly #pending = new WeakMap<ClientLink, number>();

  constructor(shard: RunningShard, bindings: SessionBindings, probes: LivenessProbes) {
    this.#shard = shard;
    this.#bindings = bindings;
    this.#probes = probes;
  }

  watch(link: ClientLink): void {
    this.#lastRequestMs.set(link, this.#shard.nowMs);
  }

  noteRequest(link: ClientLink): void {
    if (this.#lastRequestMs.has(link)) this.watch(link);
  }

  countPending(link: ClientLink, change: 1 | -1): void {
    this.#pending.set(link, (this.#pending.get(link) ?? 0) + change);
  }

  /** Returns whether a batch is being withdrawn, and must not be sent. */
  withdraw(link: ClientLink, batch: DeliveryBatch): boolean {
    const { machine } = this.#shard;
    // The silence ends at the last applied command, so that a slow commit does not count.
    const silenceMs = machine.timestampMs - (this.#lastRequestMs.get(link) ?? Infinity);
    if (silenceMs < SILENCE_MS_MIN) return false;
    // Withdraw only deliveries that were never sent. The client may have the original of a resend.
    if (!batch.isInLeaseOrder || batch.next > 0 || batch.drained) return false;
    const { sessionId, consumerId, partitionId } = batch;
    const partition = machine.partition(partitionId);
    const term = partition?.leaseTerm(batch.offset(0), batch.deliveryCount(0));
    if (term === undefined || silenceMs < term.leaseMs || term.holder.isStopped) return false;
    // Withdrawing helps only if another consumer can take the jobs. This also excludes the consumer
    // of a reply queue, which does not ping.
    if (!partition!.hasConsumer((other) => other !== term.holder)) return false;
    // A pending attach would resend the deliveries, and the command would undo a pending detach.
    if (this.#pending.get(link) || !this.#bindings.isServedBy(sessionId, link)) return false;
    const unseen: number[] = [];
    for (let i = 0; i < batch.count; i++) unseen.push(batch.offset(i), batch.deliveryCount(i));
    const { leaseMs, draining: drain } = term.holder;
    const pause = { sessionId, consumerId, partitionId, prefetch: 0, drain, leaseMs, unseen };
    // The reattach restores the prefetch. If the command has failed, it resends the deliveries.
    const probe = (): void => this.#probes.add({ sessionId, isUnresponsive: true });
    this.#shard.propose(encodeCommand({ kind: "controlConsumer", ...pause }), probe);
    return true;
  }
}
