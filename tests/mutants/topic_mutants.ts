/**
 * Mutants of topics and routing.
 *
 * @module
 */

import type { Mutant } from "./mutant.ts";

export const TOPIC_MUTANTS: readonly Mutant[] = [
  {
    name: "unsubscribe-leaves-the-route",
    breaks: "a queue gets no copies after it is unsubscribed",
    edits: [{
      file: "server/queue/topics/topics.ts",
      find: "    this.#nodes.get(topicTarget(subscription.topic))?.router.delete(subscription);\n",
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["topics"],
  },
  {
    name: "snapshot-omits-subscriptions",
    breaks: "subscriptions survive a restart from a snapshot",
    edits: [{
      file: "server/queue/topics/topics.ts",
      find: "{ kind, subscriptions: [...this.#table.all.values()] },",
      replace: "{ kind, subscriptions: [] },",
    }],
    foundBy: "cluster",
    needs: ["topics", "shortLog"],
  },
  {
    name: "deleted-queue-keeps-its-subscriptions",
    breaks: "a new queue does not inherit the subscriptions of a deleted one",
    edits: [{
      file: "server/queue/topics/topics.ts",
      find: "      this.#remove(key);\n      this.#markIfUnused(topic);\n",
      replace: "      this.#markIfUnused(topic);\n",
    }],
    foundBy: "cluster",
    needs: ["topics"],
  },
  {
    name: "fallback-gets-matched-messages",
    breaks: "a fallback gets only messages that match no subscription",
    edits: [{
      file: "server/queue/routing/topic_graph.ts",
      find: "if (sets.length === 0 && fallback !== undefined)",
      replace: "if (fallback !== undefined)",
    }],
    foundBy: "cluster",
    needs: ["topics"],
  },
  {
    name: "topic-copies-ignore-the-key",
    breaks: "copies with the same key go to the same partition, in order",
    edits: [{
      file: "server/queue/fanout/topic_copies.ts",
      find: "labels.partitionOf(position, partitions) ?? (firstOffset + position) % partitions;",
      replace: "(firstOffset + position) % partitions;",
    }],
    foundBy: "cluster",
    needs: ["topics"],
  },
  {
    name: "batch-is-routed-by-its-first-headers",
    breaks: "each message of a batch is routed by its own headers",
    edits: [{
      file: "server/queue/routing/topic_graph.ts",
      find: "const key = readsHeaders || message.extraRoutingKeys ? position",
      replace: "const key = message.extraRoutingKeys ? position",
    }],
    foundBy: { file: "server/queue/machine/model_test.ts", name: "with topics" },
    why: "its subscriptions have no header filters",
  },
];
