/**
 * Mutants of job results, cancellation and job batches.
 *
 * @module
 */

import type { Mutant } from "./mutant.ts";

export const JOB_MUTANTS: readonly Mutant[] = [
  {
    name: "grouped-acks-share-one-result",
    breaks: "a job's result is that of its own ack",
    edits: [{
      file: "wire/commands/job_results.ts",
      find: "  if (at === list.length) return results;\n",
      replace: "  if (at === list.length) return results.map(() => results[0]!);\n",
    }],
    foundBy: "cluster",
  },
  {
    name: "cancellation-does-not-abort-the-signal",
    breaks: "the handler of a canceled job is notified",
    edits: [{
      file: "client/consume/canceled_deliveries.ts",
      find: "    this.#aborters.get(offset)?.abort(errorOf(offset));\n",
      replace: "",
    }],
    foundBy: "cluster",
  },
  {
    name: "batches-ignore-members-added-by-acks",
    breaks: "a batch completes after all its members have ended",
    edits: [{
      file: "queue/batches/batch_members.ts",
      find: "      parent.source.counts.add(parent.generation + 1);\n",
      replace: "",
    }],
    foundBy: "cluster",
  },
];
