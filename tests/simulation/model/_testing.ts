/**
 * Helpers for tests of models and checkers: a standalone partition, and plain messages and
 * consumers.
 *
 * @module
 */

import { type QueueSettings, queueSettings } from "../../../server/queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import type { ModelConsumer, NewMessage } from "./message_model.ts";
import { ModelPartition } from "./partition_model.ts";

/** A host that throws on a violation. */
export const strictHost = {
  violated(invariant: string, _: Entry, details: string): never {
    throw new Error(`${invariant}: ${details}`);
  },
};

/** Creates a standalone partition, with id 7 by default. */
export function standalonePartition(
  { queue = "queue", id = 7, number = 0, nowMs = 0, settings = {} }: {
    readonly queue?: string;
    readonly id?: number;
    readonly number?: number;
    readonly nowMs?: number;
    readonly settings?: Partial<QueueSettings>;
  } = {},
): ModelPartition {
  const host = {
    index: 0,
    nowMs,
    level: 0,
    parks: () => false,
    died() {},
    revived() {},
    count() {},
  };
  return new ModelPartition({ shard: 0, id, queue, number }, queueSettings(settings), host);
}

/** A one-byte message without options. */
export function plainMessage(id: string, index: number): NewMessage {
  const times = { dueMs: 0, isDated: false, expiresAtMs: Infinity };
  const asked = { key: undefined, priority: 0, unique: undefined, ...times };
  return { id, index, term: 1, ...asked, bytes: 1, share: 1 };
}

/** A consumer with a prefetch of one. */
export function plainConsumer(): ModelConsumer {
  return { sessionId: 1, consumerId: 1, prefetch: 1, leaseMs: 0, attached: true, held: 0 };
}
