/**
 * Mutants of job batches.
 *
 * @module
 */

import type { Mutant } from "./mutant.ts";

export const BATCH_MUTANTS: readonly Mutant[] = [
  {
    name: "batches-ignore-members-added-by-acks",
    breaks: "a batch completes after all its members have ended",
    edits: [{
      file: "server/queue/batches/batch_members.ts",
      find: "      parent.source.counts.add(parent.generation + 1);\n",
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["batches"],
  },
  {
    name: "open-batch-completes",
    breaks: "a batch completes only after it is sealed",
    edits: [{
      file: "server/queue/batches/job_batch.ts",
      find: 'this.state === "sealed" && this.counts.haveAllEnded',
      replace: "this.counts.haveAllEnded",
    }],
    foundBy: "cluster",
    needs: ["batches"],
  },
  {
    name: "batch-counts-a-repeated-report-twice",
    breaks: "a batch counts each member once, however often it is reported",
    edits: [{
      file: "server/queue/batches/job_batch.ts",
      find: "this.sources.get(source)?.counts ?? new MemberCounts();",
      replace: "new MemberCounts();",
    }],
    foundBy: "cluster",
    needs: ["batches"],
  },
  {
    name: "batch-ignores-its-sealed-count",
    breaks: "a batch waits for members that no partition has reported yet",
    edits: [{
      file: "server/queue/batches/job_batch.ts",
      find: "Math.max(this.sealedCount ?? 0, this.counts.joined)",
      replace: "this.counts.joined",
    }],
    foundBy: "cluster",
    needs: ["batches"],
  },
  {
    name: "dead-lettered-member-counts-as-succeeded",
    breaks: "a dead-lettered member counts as failed",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find: 'job: "deathReason", member: failed',
      replace: 'job: "deathReason", member: succeeded',
    }],
    foundBy: "cluster",
    needs: ["batches", "deliveryLimit"],
  },
  {
    name: "canceled-batch-keeps-its-members",
    breaks: "canceling a batch cancels its members",
    edits: [{
      file: "server/queue/batches/job_batch.ts",
      find: "return cancelsMembers(this) ?",
      replace: 'return cancelsMembers(this) && this.state !== "canceled" ?',
    }],
    foundBy: "cluster",
    needs: ["batches"],
  },
  {
    name: "batch-compares-totals-across-generations",
    breaks: "a child that ends does not stand in for a member that still runs",
    edits: [{
      file: "server/queue/batches/member_counts.ts",
      find:
        "    return (this.#generations.get(0)?.ended ?? 0) >= published &&\n      this.#generations.values().every(({ ended, added }) => ended >= added);\n",
      replace:
        "    const ended = this.#generations.values().reduce((sum, one) => sum + one.ended, 0);\n    return ended >= published + this.added;\n",
    }],
    foundBy: { file: "server/queue/machine/job_batch_commands_test.ts" },
    why: "a child must end and be reported before its parent's ack is",
  },
];
