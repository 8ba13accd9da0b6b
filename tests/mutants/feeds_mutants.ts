/**
 * Mutants of fan-out.
 *
 * @module
 */

import type { Mutant } from "./mutant.ts";

export const FEEDS_MUTANTS: readonly Mutant[] = [
  {
    name: "copies-overtake-those-that-wait",
    breaks: "copies come in the order of their messages, though some had to wait for room",
    edits: [{
      file: "queue/partition/copies.ts",
      find: "      if (waiting !== undefined) waiting.offsets.add(offset);\n      else if (",
      replace: "      if (",
    }],
    foundBy: "model",
    why: "the outbox of a simulated cluster has room for all copies",
  },
  {
    name: "forgets-where-copied-messages-are",
    breaks: "a message stays in the log until its last copy is on its way",
    edits: [{
      file: "queue/partition/retention.ts",
      find:
        "    return this.#copies === undefined ? keptOffset : Math.min(keptOffset, this.#copies.lowest);\n",
      replace: "    return keptOffset;\n",
    }],
    foundBy: "model",
    why: "the outbox of a simulated cluster has room for all copies",
  },
  {
    name: "copies-what-comes-back",
    breaks: "what is replayed, or was a dead letter, is not copied again",
    edits: [{
      file: "wire/commands/transfer_codec.ts",
      find: "    ...(comesBack ? {} : { labels }),\n",
      replace: "    labels,\n",
    }],
    foundBy: "cluster",
  },
  {
    name: "leaves-copies-behind",
    breaks: "copies that wait go on when there is room for them",
    edits: [{
      file: "queue/machine/outbox_commands.ts",
      find: "tables.outbox.done(id);\n  tables.sendCopies();\n",
      replace: "tables.outbox.done(id);\n",
    }],
    foundBy: "model",
    why: "the outbox of a simulated cluster has room for all copies",
  },
];
