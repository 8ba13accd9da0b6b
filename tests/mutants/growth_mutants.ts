/**
 * Mutants of partition growth.
 *
 * @module
 */

import type { Mutant } from "./mutant.ts";

export const GROWTH_MUTANTS: readonly Mutant[] = [
  {
    name: "a-new-partition-holds-nothing-back",
    breaks: "a key that has moved waits until its older messages are gone",
    edits: [{
      file: "server/queue/partition/partition_growth.ts",
      find: "    return number >= growingFrom!;",
      replace: "    return number < 0;",
    }],
    foundBy: "cluster",
    needs: ["management", "keyOrder"],
  },
  {
    name: "takes-what-knew-fewer-partitions",
    breaks: "once an old partition is updated, it accepts no message whose key has moved",
    edits: [{
      file: "server/queue/machine/admission.ts",
      find: "return partitionCount > 0 && partitionCount < identity.settings.partitions;",
      replace: "return false;",
    }],
    foundBy: "cluster",
    needs: ["management"],
  },
  {
    name: "a-new-partition-knows-no-texts",
    breaks: "a message is stored once per deduplication window, even if its queue grows",
    edits: [{
      file: "server/broker/reconcilers/growth_reconciler.ts",
      find: "const { texts, hashed } = partition.dedupWindows();",
      replace: "const texts: readonly DedupWindow[] = [];\n    const hashed = texts;",
    }],
    foundBy: {
      file: "tests/simulation/scenarios/growing_test.ts",
      name: "deduplication windows hold",
    },
    why: "few queues grow while such messages are being repeated",
  },
  {
    name: "takes-what-is-leased-for-gone",
    breaks: "a partition is drained only when its leased messages are acked",
    edits: [{
      file: "server/queue/partition/partition_growth.ts",
      find: "    return table.stateOf(offset) === ",
      replace:
        "    return table.stateOf(offset) === MessageState.leased || table.stateOf(offset) === ",
    }],
    foundBy: "cluster",
    needs: ["management", "keyOrder"],
  },
  {
    name: "deals-out-partition-by-partition",
    breaks: "messages of one publisher keep their order in a partition that is added",
    edits: [{
      file: "client/publish/redistribution.ts",
      find: "  messages.sort((a, b) => a.batch.orderOf(a.at) - b.batch.orderOf(b.at));\n",
      replace: "",
    }],
    foundBy: {
      file: "tests/simulation/scenarios/growing_test.ts",
      name: "publisher order holds while a queue grows twice,",
    },
    why: "few of its seeds reach this case",
  },
  {
    name: "places-again-before-all-is-known",
    breaks: "remaining messages are repartitioned only once the outcome of all sent ones is known",
    edits: [{
      file: "client/publish/publisher.ts",
      find: "    if (!before.every(({ isAllCompleted: isAnswered }) => isAnswered)) return;\n",
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["management"],
  },
  {
    name: "ends-a-growth-for-an-update-of-an-earlier-one",
    breaks: "a partition is drained of the messages it had when this growth began",
    edits: [{
      file: "server/queue/catalog/growing_queues.ts",
      find: "if (queue?.growth === undefined || revision < queue.growth.revision) return;",
      replace: "if (queue?.growth === undefined) return;",
    }],
    foundBy: { file: "server/queue/catalog/catalog_test.ts" },
    why: "a report would have to stay in flight from one growth to the next",
  },
  {
    name: "drops-what-goes-to-a-partition-it-did-not-know",
    breaks: "a message in transit arrives even if its target queue gains partitions",
    edits: [{
      file: "server/broker/reconcilers/outbox_reconciler.ts",
      find: "    const queue = await this.#find(target);\n    if (queue === undefined) return",
      replace:
        "    const queue = this.#queues.get(name) ?? await this.#find(target);\n    if (queue === undefined) return",
    }],
    foundBy: {
      file: "server/broker/reconcilers/outbox_reconciler_test.ts",
      name: "looks a queue up again",
    },
    why: "few of its seeds reach this case",
  },
];
