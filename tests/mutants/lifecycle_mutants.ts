/**
 * Mutants of the message lifecycle: delays, TTLs, priorities, dead-lettering, deduplication keys
 * and names.
 *
 * @module
 */

import { MODEL_TEST, type Mutant } from "./mutant.ts";

export const LIFECYCLE_MUTANTS: readonly Mutant[] = [
  {
    name: "drops-a-backlog-in-one-command",
    breaks: "the work of a command is bounded",
    edits: [{
      file: "server/queue/partition/partition.ts",
      find: "added + (this.hasBulkChange ? 0 : sliceOf(this.#shard))",
      replace: "Infinity",
    }],
    foundBy: { file: "tests/simulation/scenarios/backlog_test.ts", name: "lower limit" },
    why: "random runs have no backlog that exceeds the bound",
  },
  {
    name: "delivers-before-it-is-due",
    breaks: "a delayed message is delivered when log time reaches its due time, and not before",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find: "messages.due(nowMs)",
      replace: "messages.due(nowMs + 50)",
    }],
    foundBy: "cluster",
    needs: ["delays"],
  },
  {
    name: "delivers-what-has-expired",
    breaks: "a message that is requeued after its TTL expires",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find:
        "    if (this.ranges.isExpired(offset, nowMs)) return this.#expire(offset, deliveryCount, nowMs);\n",
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["ttl"],
  },
  {
    name: "leaves-expiries-out-of-the-snapshot",
    breaks: "a snapshot contains the expiry times of messages",
    edits: [{
      file: "server/queue/partition/partition_capture.ts",
      find: 'yield { kind: "expiries", firstOffset, expiresAtMs: value };',
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["shortLog", "ttl"],
  },
  {
    name: "what-comes-back-has-no-priority",
    breaks: "a message keeps its priority when it is requeued",
    edits: [{
      file: "server/queue/messages/messages.ts",
      find: "    this.#table.set(offset, MessageState.ready, deliveryCount, priority);\n    if",
      replace: "    if (deliveryCount > 0) priority = 0;\n" +
        "    this.#table.set(offset, MessageState.ready, deliveryCount, priority);\n    if",
    }],
    foundBy: "cluster",
    needs: ["priorities"],
  },
  {
    name: "dies-one-delivery-too-late",
    breaks: "a message is dead-lettered when delivery number maxDeliveries fails",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find: "failures >= maxDeliveries &&",
      replace: "failures > maxDeliveries &&",
    }],
    foundBy: MODEL_TEST,
    why: "few of its seeds reach this case",
  },
  {
    name: "moves-a-dead-letter-twice",
    breaks: "a message that leaves a shard's outbox arrives once",
    edits: [{
      file: "server/queue/machine/outbox_commands.ts",
      find: "if (firstId <= takenId) return",
      replace: "if (lastId < takenId) return",
    }],
    foundBy: "cluster",
    needs: ["deliveryLimit"],
  },
  {
    name: "forgets-what-a-batch-did-not-store",
    breaks: "a retried batch reports the same duplicates as the original",
    edits: [{
      file: "server/queue/sessions/producer_window.ts",
      find: "    const repeats = this.#duplicates?.get(this.#ring[place]!);",
      replace: "    const repeats = undefined;",
    }],
    foundBy: "cluster",
    needs: ["deduplication"],
  },
  {
    name: "a-leased-message-frees-its-unique-text",
    breaks: "no message with the same deduplication key is stored until the first is acked",
    edits: [{
      file: "server/queue/messages/deduplicator.ts",
      find: "    if (!endsAtDelivery) return messages.has(offset);\n",
      replace: "    if (!endsAtDelivery) return messages.isWaiting(offset);\n",
    }],
    foundBy: "cluster",
    needs: ["deduplication"],
  },
  {
    name: "an-acked-message-keeps-its-unique-text",
    breaks: "an ack frees the deduplication key",
    edits: [{
      file: "server/queue/messages/deduplicator.ts",
      find: "    if (!endsAtDelivery) return messages.has(offset);\n",
      replace: "    if (!endsAtDelivery) return offset >= messages.lowOffset;\n",
    }],
    foundBy: "cluster",
    needs: ["deduplication"],
  },
  {
    name: "forgets-a-text-with-its-message",
    breaks: "a deduplication window applies regardless of what happens to the message",
    edits: [{
      file: "server/queue/messages/deduplicator.ts",
      find: "    this.#liveKeys = undefined;\n",
      replace: "    this.#liveKeys = undefined;\n    this.clearWindows();\n",
    }],
    foundBy: MODEL_TEST,
    why: "few of its seeds reach this case",
  },
  {
    name: "leaves-unique-texts-out-of-the-snapshot",
    breaks: "a snapshot contains the deduplication keys",
    edits: [{
      file: "server/queue/features/deduplication.ts",
      find: 'for (const part of alive?.parts() ?? []) yield { kind: "uniques", ...part };',
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["shortLog", "deduplication"],
  },
  {
    name: "a-producer-leaves-its-numbers-to-nobody",
    breaks: "a named producer resumes where its last session ended",
    edits: [{
      file: "server/queue/machine/session_commands.ts",
      find: "    tables.publishers.move(before.id, id);\n",
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["producers"],
  },
  {
    name: "a-release-counts-as-a-failure",
    breaks: "a release does not count toward dead-lettering",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find: "this.#countRelease(offset);\n    this.#dropStart(offset);",
      replace: "if (delayMs === 0) this.#countRelease(offset);\n    this.#dropStart(offset);",
    }],
    foundBy: MODEL_TEST,
    why: "few of its seeds reach this case",
  },
  {
    name: "a-partition-takes-the-whole-rate",
    breaks: "the partitions of a queue share its rate limit",
    edits: [{
      file: "server/queue/partition/partition_limits.ts",
      find: "    const perSecond = ratePerSecond / partitions;",
      replace: "    const perSecond = ratePerSecond * Math.sign(partitions);",
    }],
    foundBy: "cluster",
    needs: ["rateLimit"],
  },
  {
    name: "leaves-the-rate-out-of-the-snapshot",
    breaks: "a partition respects its rate limit across failovers",
    edits: [{
      file: "server/queue/partition/dispatcher.ts",
      find: "    return { redelivered, delivered, ...this.rate.part };",
      replace: "    return { redelivered, delivered };",
    }],
    foundBy: MODEL_TEST,
    why: "a node has to restart just when a queue has reached its rate limit",
  },
  {
    name: "a-delay-of-the-queue-overrules-messages",
    breaks: "a message's own delay overrides the queue's",
    edits: [{
      file: "server/queue/messages/messages.ts",
      find: "let dueMs = atMs === undefined ? nowMs + delayMs :",
      replace: "let dueMs = atMs === undefined ? nowMs + (settings.delayMs || delayMs) :",
    }],
    foundBy: "cluster",
    needs: ["queueDelay", "delays"],
  },
  {
    name: "a-delivered-message-keeps-its-text",
    breaks: "a deduplication key that lasts until delivery is freed by the delivery",
    edits: [{
      file: "server/queue/messages/deduplicator.ts",
      find: "messages.deliveryCountOf(offset) === 0 &&",
      replace: "true &&",
    }],
    foundBy: "cluster",
    needs: ["deduplication"],
  },
];
