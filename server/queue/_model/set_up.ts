/**
 * The initial state for the random steps, so that most of them affect something.
 *
 * @module
 */

import type { Command } from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import type { QueueSettings } from "../../../format/settings.ts";
import { feedPartitionsOf } from "./step_commands.ts";

/**
 * Two partitions of a queue with these settings, a third that is being added, sessions, consumers
 * and users.
 */
export const setUp = (settings: QueueSettings): Command[] => [
  // Runs with `partitions` of 1 start at feature level 0, and raise it midway or never.
  ...(settings.partitions === 1 ? [] : [{ kind: "raiseLevel", level: FEATURE_LEVEL } as const]),
  ...[1, 2].map((partitionId): Command => ({
    kind: "createPartition",
    partitionId,
    queueId: 1,
    queueName: "a",
    partitionNumber: partitionId - 1,
    settings,
    ...feedPartitionsOf(settings),
  })),
  { kind: "openSession", timeoutMs: 300, clientName: "one" },
  { kind: "openSession", timeoutMs: 400, clientName: "two" },
  {
    kind: "attachConsumer",
    sessionId: 3,
    consumerId: 1,
    partitionId: 1,
    prefetch: 2,
    drain: false,
  },
  {
    kind: "attachConsumer",
    sessionId: 4,
    consumerId: 1,
    partitionId: 1,
    prefetch: 3,
    drain: false,
  },
  // The queue's catalog entry.
  {
    kind: "createQueue",
    name: "a",
    settings: { ...settings, partitions: 2 },
    shardCount: 2,
    acceptExisting: false,
  },
  ...[1, 2].map((partitionId): Command => ({
    kind: "partitionDone",
    partitionId,
    action: "create",
    revision: 0,
  })),
  // A partition that was just added.
  {
    kind: "createPartition",
    partitionId: 3,
    queueId: 1,
    queueName: "a",
    partitionNumber: 2,
    settings,
    growingFrom: 2,
  },
  {
    kind: "attachConsumer",
    sessionId: 4,
    consumerId: 1,
    partitionId: 3,
    prefetch: 2,
    drain: false,
  },
  // These commands are rejected at feature level 0, so those runs start without users.
  ...["ann", "bob"].map((name): Command => ({
    kind: "setUser",
    name,
    create: true,
    allow: [name === "ann" ? "admin" : "publish=a"],
    addToken: { hash: name[0]!.padEnd(64, "0"), createdAtMs: 0 },
  })),
];
