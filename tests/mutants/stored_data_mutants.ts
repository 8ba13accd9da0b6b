/**
 * Bugs that lose or change the data which a release has stored.
 *
 * @module
 */

import type { Mutant, NamedTest } from "./mutant.ts";

const DIRECTORY_TEST: NamedTest = {
  file: "tests/stored_data/stored_data_test.ts",
  name: "the directory of a ",
};

export const STORED_DATA_MUTANTS: readonly Mutant[] = [
  {
    name: "drops-the-stored-record-of-delayed-messages",
    breaks: "stored data opens whole",
    edits: [{
      file: "server/queue/partition/partition_restorer.ts",
      find: "return messages.restorePart(part);",
      replace: 'return part.kind === "delayed" ? undefined : messages.restorePart(part);',
    }],
    foundBy: DIRECTORY_TEST,
    why: "it compares every message with the report of the release that stored it",
  },
  {
    name: "changes-a-default-of-stored-queues",
    breaks: "stored queues keep their settings",
    edits: [{
      file: "format/settings.ts",
      find: "integerSetting({ default: 65_536, min: 1, max: 1_048_576 })",
      replace: "integerSetting({ default: 32_768, min: 1, max: 1_048_576 })",
    }],
    foundBy: DIRECTORY_TEST,
    why: "only a queue that was stored before the setting existed takes the default",
  },
];
