/**
 * Fills a partition's tables from the parts of a snapshot, in capture order.
 *
 * @module
 */

import { Consumer, NO_POISON_CANDIDATE } from "../messages/consumer.ts";
import { invariant, unreachable } from "../structures/invariant.ts";
import type {
  ConsumerSnapshot,
  LeaseSnapshot,
  PartitionContent,
} from "../../../format/machine_snapshot.ts";
import type { PartitionTables } from "./partition_capture.ts";
import type { Session } from "../sessions/session_table.ts";
import { isFeaturePart } from "./features.ts";

/** The sessions of a shard, restored before its partitions. */
export interface RestoredSessions {
  get(id: number): Pick<Session, "state" | "addConsumer"> | undefined;
}

export class PartitionRestorer {
  readonly #tables: PartitionTables;
  readonly #sessions: RestoredSessions;
  /** In snapshot order. */
  readonly #consumers: Consumer[] = [];

  constructor(tables: PartitionTables, sessions: RestoredSessions) {
    this.#tables = tables;
    this.#sessions = sessions;
  }

  take(part: PartitionContent): void {
    const { messages, consumers, lifecycle } = this.#tables;
    if (isFeaturePart(part)) return lifecycle.features.restore(part);
    switch (part.kind) {
      case "consumers":
        for (const saved of part.consumers) this.#restoreConsumer(saved);
        return;
      case "ring":
        for (const place of part.consumers) consumers.ring.join(this.#consumerAt(place));
        return;
      case "batches":
      case "expiries":
      case "sizes":
        return this.#tables.ranges.restore(part);
      case "passed":
      case "keyed":
      case "keyTurns":
      case "keyRests":
      case "keyRates":
      case "keyRuns":
      case "returned":
      case "delayed":
      case "dated":
        return messages.restorePart(part);
      case "leases":
        return this.#restoreLeases(part);
      case "looseLeases":
        return messages.restoreLeases(
          part,
          () => part.shared ? messages.leases.sharedHolder : messages.leases.sessionlessHolder,
        );
      default:
        unreachable(part);
    }
  }

  #restoreConsumer(saved: ConsumerSnapshot): void {
    const { sessionId, consumerId, prefetch, attached, draining, leaseMs = 0 } = saved;
    const { identity: { id, settings }, consumers, messages } = this.#tables;
    const session = this.#sessions.get(sessionId);
    invariant(session !== undefined, "The session of a consumer is in the snapshot");
    const consumer = new Consumer(sessionId, consumerId, id, prefetch);
    consumer.attached = attached;
    consumer.receiving = attached && session.state === "attached";
    consumer.leaseMs = leaseMs;
    consumer.isExclusive = saved.exclusive === true;
    consumer.isStopped = saved.stopped === true;
    consumer.isolatesPoison = saved.noIsolation !== true;
    consumer.isUnresponsive = saved.unresponsive === true;
    consumers.add(consumer);
    consumers.setDraining(consumer, draining);
    messages.leases.setDuration(consumer, leaseMs || settings.leaseMs, 0);
    session.addConsumer(consumer);
    this.#consumers.push(consumer);
  }

  #restoreLeases(part: LeaseSnapshot): void {
    const { messages, lifecycle: { poisonCandidates } } = this.#tables;
    messages.restoreLeases(part, (at) => this.#consumerAt(part.holder[at]!));
    for (const [at, offset] of part.offset.entries()) {
      const consumer = this.#consumerAt(part.holder[at]!);
      if (consumer.isolatesPoison && poisonCandidates.has(offset)) {
        consumer.poisonCandidate = offset;
      }
      // While the consumer holds other messages, the poison candidate has not been delivered.
      consumer.isCandidatePending = consumer.poisonCandidate !== NO_POISON_CANDIDATE &&
        consumer.held > 1;
    }
  }

  #consumerAt(place: number): Consumer {
    const consumer = this.#consumers[place];
    invariant(consumer !== undefined, "A snapshot lists consumers before their leases");
    return consumer;
  }
}
