/**
 * A test shard with partitions of a queue "jobs", and shorthands for client commands.
 *
 * @module
 */

import type { Command } from "../../../format/commands.ts";
import type { Reply } from "../../../format/replies.ts";
import { queueSettings } from "../../../format/settings.ts";
import { TestShard } from "./test_shard.ts";

/** The default lease duration. */
export const LEASE_MS = 1_000;

/** The default session timeout. */
const TIMEOUT_MS = 5_000;

type Fields<K extends Command["kind"]> = Partial<Omit<Extract<Command, { kind: K }>, "kind">>;

export class JobsShard extends TestShard {
  /** Creates a partition, by default without backoff. */
  partition(partitionId: number, leaseMs = LEASE_MS, backoffFirstMs = 0): void {
    this.apply({
      kind: "createPartition",
      partitionId,
      queueId: 1,
      queueName: "jobs",
      partitionNumber: partitionId - 1,
      settings: queueSettings({ leaseMs, backoffFirstMs }),
    });
  }

  session(timeoutMs = TIMEOUT_MS): number {
    const reply = this.apply({ kind: "openSession", timeoutMs, clientName: "test" });
    if (reply.kind !== "sessionOpened") throw new Error(`Expected a session: ${reply.kind}`);
    return reply.sessionId;
  }

  attach(sessionId: number, fields: Fields<"attachConsumer"> = {}): string {
    return this.outcome({
      kind: "attachConsumer",
      sessionId,
      consumerId: 1,
      partitionId: 1,
      prefetch: 10,
      drain: false,
      ...fields,
    });
  }

  publish(sessionId: number, baseSequence: number, count: number, partitionId = 1): Reply {
    const bytes = count;
    return this.apply({ kind: "publish", sessionId, partitionId, baseSequence, count, bytes });
  }

  settle(sessionId: number, offsets: number[], fields: Fields<"settle"> = {}): Reply {
    return this.apply({
      kind: "settle",
      sessionId,
      consumerId: 1,
      partitionId: 1,
      operation: 0,
      offsets,
      deliveryCounts: offsets.map(() => 1),
      ...fields,
    });
  }

  /** The last command's deliveries as "session:offset", with an "xN" suffix for a redelivery. */
  delivered(): string {
    const { deliveries } = this.machine.effects;
    return Array.from({ length: deliveries.count }, (_, at) => {
      const count = deliveries.deliveryCount[at]!;
      const text = `${deliveries.sessionId[at]}:${deliveries.offset[at]}`;
      return count === 1 ? text : `${text}x${count}`;
    }).join(" ");
  }
}
