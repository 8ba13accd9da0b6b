/**
 * Mutants of adding shards, and of running shards on several threads.
 *
 * @module
 */

import type { Mutant } from "./mutant.ts";

export const SHARDS_MUTANTS: readonly Mutant[] = [
  {
    name: "founds-shards-again-after-a-wipe",
    breaks: "a node that has lost its disk does not vote as if it had not",
    edits: [{
      file: "queue/machine/shard_numbers.ts",
      find: "isFounder: founder.incarnation === incarnation };",
      replace: "isFounder: true };",
    }],
    foundBy: "stories",
    why: "a disk would have to be replaced in the second in which shards are founded",
  },
  {
    name: "founds-shards-that-work",
    breaks: "a node that was away while there were more shards gets its votes from the others",
    edits: [{
      file: "queue/machine/shard_numbers.ts",
      find: 'return { kind: "founding", isFounder: false };',
      replace: 'return { kind: "founding", isFounder: true };',
    }],
    foundBy: "cluster",
  },
  {
    name: "forgets-how-many-shards-it-had",
    breaks: "a node knows which replicas it had, and goes on with them",
    edits: [{
      file: "broker/node/own_shards.ts",
      find: 'if (standing !== "member" || shards !== count) await',
      replace: 'if (standing !== "member") await',
    }],
    foundBy: "cluster",
  },
  {
    name: "threads-do-not-introduce-themselves",
    breaks: "a thread knows the clocks and the lives of other nodes before it hears of their logs",
    edits: [{
      file: "broker/threads/shard_thread.ts",
      find: "standing: () => this.#standing,",
      replace: "standing: () => undefined,",
    }],
    foundBy: "cluster",
  },
];
