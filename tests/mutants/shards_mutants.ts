/**
 * Mutants of adding shards, and of running shards on several threads.
 *
 * @module
 */

import type { Mutant } from "./mutant.ts";

export const SHARDS_MUTANTS: readonly Mutant[] = [
  {
    name: "founds-shards-again-after-a-wipe",
    breaks: "a node that has lost its disk does not vote under its old identity",
    edits: [{
      file: "server/queue/machine/shard_count.ts",
      find: "isFounder: member.incarnation === incarnation };",
      replace: "isFounder: true };",
    }],
    foundBy: { file: "tests/simulation/scenarios/shards_test.ts" },
    why: "a disk would have to be replaced just as shards are bootstrapped",
  },
  {
    name: "founds-shards-that-work",
    breaks: "a node that was down while shards were added becomes a voter only through the others",
    edits: [{
      file: "server/queue/machine/shard_count.ts",
      find: 'return { kind: "founding", isFounder: false };',
      replace: 'return { kind: "founding", isFounder: true };',
    }],
    foundBy: {
      file: "server/queue/machine/shard_count_test.ts",
      name: "a node bootstraps new shards once: not after a",
    },
    why: "few of its seeds reach this case",
  },
  {
    name: "forgets-how-many-shards-it-had",
    breaks: "a node records which replicas it had, and resumes them",
    edits: [{
      file: "server/broker/node/local_shards.ts",
      find: 'if (standing !== "member" || shards !== count) await',
      replace: 'if (standing !== "member") await',
    }],
    foundBy: "cluster",
    needs: ["addedShards"],
  },
  {
    name: "threads-do-not-introduce-themselves",
    breaks: "a thread learns other nodes' clocks and incarnations before it receives their entries",
    edits: [{
      file: "server/broker/threads/shard_thread.ts",
      find: "nodeState: () => this.#nodeState,",
      replace: "nodeState: () => undefined,",
    }],
    foundBy: "cluster",
    needs: ["replicas", "threads"],
  },
];
