/**
 * Mutants of fan-out.
 *
 * @module
 */

import { MODEL_TEST, type Mutant } from "./mutant.ts";

export const FAN_OUT_MUTANTS: readonly Mutant[] = [
  {
    name: "copies-overtake-those-that-wait",
    breaks: "fan-out copies keep message order, even if some had to wait for outbox capacity",
    edits: [{
      file: "server/queue/fanout/copies.ts",
      find: "    if (lane === undefined && this.#barrierOf(target) === Infinity) {",
      replace: "    if (this.#barrierOf(target) === Infinity) {",
    }],
    foundBy: MODEL_TEST,
    why: "the outbox of a simulated cluster never fills up",
  },
  {
    name: "forgets-where-copied-messages-are",
    breaks: "a message stays in the log until its last copy is in the outbox",
    edits: [{
      file: "server/queue/features/fan_out.ts",
      find: "lowest: (copies) => copies.lowest,",
      replace: "lowest: () => Infinity,",
    }],
    foundBy: MODEL_TEST,
    why: "the outbox of a simulated cluster never fills up",
  },
  {
    name: "copies-what-comes-back",
    breaks: "replayed and redriven messages are not fanned out again",
    edits: [{
      file: "lib/wire/commands/transfer_codec.ts",
      find: "    ...(comesBack ? { returning: labels } : { labels }),\n",
      replace: "    labels,\n",
    }],
    foundBy: "cluster",
    needs: ["management", "fanOut"],
  },
  {
    name: "leaves-copies-behind",
    breaks: "waiting copies resume when the outbox has capacity",
    edits: [{
      file: "server/queue/machine/outbox_commands.ts",
      find: "tables.outbox.done(id);\n  tables.sendPending(freed);\n",
      replace: "tables.outbox.done(id);\n",
    }],
    foundBy: MODEL_TEST,
    why: "the outbox of a simulated cluster never fills up",
  },
];
