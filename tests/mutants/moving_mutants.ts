/**
 * Mutants of queue moves between shards.
 *
 * @module
 */

import type { Mutant } from "./mutant.ts";

export const MOVING_MUTANTS: readonly Mutant[] = [
  {
    name: "moves-without-the-numbers-of-producers",
    breaks: "a message published before a move is not stored again after it",
    edits: [{
      file: "server/queue/machine/move_commands.ts",
      find: "      for (const producer of part.producers) tables.publishers.restore(producer);\n",
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["moves"],
  },
];
