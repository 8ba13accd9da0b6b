/**
 * Mutants of the message lifecycle: delays, TTLs, priorities, dead-lettering, deduplication keys
 * and names.
 *
 * @module
 */

import type { Mutant } from "./mutant.ts";

export const LIFE_MUTANTS: readonly Mutant[] = [
  {
    name: "delivers-before-it-is-due",
    breaks: "a delayed message is delivered when the time of the log has come, and not before",
    edits: [{
      file: "queue/partition/partition.ts",
      find: "messages.due(nowMs)",
      replace: "messages.due(nowMs + 50)",
    }],
    foundBy: "cluster",
  },
  {
    name: "delivers-what-has-expired",
    breaks: "what comes back when its time is over expires",
    edits: [{
      file: "queue/partition/outcomes.ts",
      find: "    if (this.#ranges.isExpired(offset, nowMs)) " +
        "return this.#expire(offset, deliveryCount, nowMs);\n",
      replace: "",
    }],
    foundBy: "cluster",
  },
  {
    name: "leaves-expiries-out-of-the-snapshot",
    breaks: "a snapshot holds when messages expire",
    edits: [{
      file: "queue/partition/partition_capture.ts",
      find: 'yield { kind: "expiries", firstOffset, expiresAtMs: value };',
      replace: "",
    }],
    foundBy: "cluster",
  },
  {
    name: "what-comes-back-has-no-priority",
    breaks: "a message keeps its priority when it comes back",
    edits: [{
      file: "queue/messages/messages.ts",
      find: "    this.#table.set(offset, MessageState.ready, deliveryCount, priority);\n    if",
      replace: "    if (deliveryCount > 0) priority = 0;\n" +
        "    this.#table.set(offset, MessageState.ready, deliveryCount, priority);\n    if",
    }],
    foundBy: "cluster",
  },
  {
    name: "dies-one-delivery-too-late",
    breaks: "a message dies of the failure of delivery number maxDeliveries",
    edits: [{
      file: "queue/partition/outcomes.ts",
      find: "failures >= maxDeliveries &&",
      replace: "failures > maxDeliveries &&",
    }],
    foundBy: "cluster",
  },
  {
    name: "moves-a-dead-letter-twice",
    breaks: "what leaves the outbox of a shard arrives once",
    edits: [{
      file: "queue/machine/outbox_commands.ts",
      find: "if (firstId <= takenId) return",
      replace: "if (lastId < takenId) return",
    }],
    foundBy: "cluster",
  },
  {
    name: "forgets-what-a-batch-did-not-store",
    breaks: "a repeated batch is told again which of its messages were there before",
    edits: [{
      file: "queue/sessions/producer_window.ts",
      find: "    const repeats = this.#repeats?.get(this.#ring[place]!);",
      replace: "    const repeats = undefined;",
    }],
    foundBy: "cluster",
  },
  {
    name: "a-leased-message-frees-its-unique-text",
    breaks: "no message with the same unique text is stored until the first is acked",
    edits: [{
      file: "queue/messages/unique_messages.ts",
      find: "    if (!endsAtDelivery) return messages.has(offset);\n",
      replace: "    if (!endsAtDelivery) return messages.isWaiting(offset);\n",
    }],
    foundBy: "cluster",
  },
  {
    name: "an-acked-message-keeps-its-unique-text",
    breaks: "what was acked keeps nothing out",
    edits: [{
      file: "queue/messages/unique_messages.ts",
      find: "    if (!endsAtDelivery) return messages.has(offset);\n",
      replace: "    if (!endsAtDelivery) return offset >= messages.lowOffset;\n",
    }],
    foundBy: "cluster",
  },
  {
    name: "forgets-a-text-with-its-message",
    breaks: "a text is unique for its time, whatever becomes of the message",
    edits: [{
      file: "queue/messages/unique_messages.ts",
      find: "    this.#alive = undefined;\n",
      replace:
        "    this.#alive = undefined;\n    this.#remembered?.leave();\n    this.#remembered = undefined;\n",
    }],
    foundBy: "cluster",
  },
  {
    name: "leaves-unique-texts-out-of-the-snapshot",
    breaks: "a snapshot holds the texts that messages are unique by",
    edits: [{
      file: "queue/partition/partition_capture.ts",
      find: 'for (const part of alive?.parts() ?? []) yield { kind: "uniques", ...part };',
      replace: "",
    }],
    foundBy: "cluster",
  },
  {
    name: "a-producer-leaves-its-numbers-to-nobody",
    breaks: "a named producer goes on where the last one of its name has ended",
    edits: [{
      file: "queue/machine/session_commands.ts",
      find: "    tables.publishers.move(before.id, id);\n",
      replace: "",
    }],
    foundBy: "cluster",
  },
  {
    name: "a-release-counts-as-a-failure",
    breaks: "what a consumer releases comes no nearer to the dead letters",
    edits: [{
      file: "queue/partition/outcomes.ts",
      find: "    this.#setUnfailed(offset, (this.#unfailed.get(offset) ?? 0) + 1);\n",
      replace:
        "    if (delayMs === 0) this.#setUnfailed(offset, (this.#unfailed.get(offset) ?? 0) + 1);\n",
    }],
    foundBy: "cluster",
  },
  {
    name: "a-partition-takes-the-whole-rate",
    breaks: "the partitions of a queue share its rate",
    edits: [{
      file: "queue/partition/partition_limits.ts",
      find: "    const perSecond = ratePerSecond / partitions;",
      replace: "    const perSecond = ratePerSecond * Math.sign(partitions);",
    }],
    foundBy: "cluster",
  },
  {
    name: "leaves-the-rate-out-of-the-snapshot",
    breaks: "a partition keeps to its rate, whoever leads",
    edits: [{
      file: "queue/partition/dispatcher.ts",
      find: "    return { redelivered, delivered, ...this.rate.part };",
      replace: "    return { redelivered, delivered };",
    }],
    foundBy: "model",
    why: "a node has to restart just when a queue has used up its rate",
  },
  {
    name: "a-delay-of-the-queue-overrules-messages",
    breaks: "a message that asks for a delay gets that, and not the one of its queue",
    edits: [{
      file: "queue/messages/messages.ts",
      find: "const dueMs = atMs === undefined ? nowMs + delayMs :",
      replace: "const dueMs = atMs === undefined ? nowMs + (settings.delayMs || delayMs) :",
    }],
    foundBy: "cluster",
  },
  {
    name: "a-delivered-message-keeps-its-text",
    breaks: "a text that is unique until the delivery is free from then on",
    edits: [{
      file: "queue/messages/unique_messages.ts",
      find: "messages.deliveryCountOf(offset) === 0 &&",
      replace: "true &&",
    }],
    foundBy: "cluster",
  },
];
