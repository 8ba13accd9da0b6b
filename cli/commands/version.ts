/**
 * `flowmq version`.
 *
 * @module
 */

import { version as programVersion } from "../../format/release/version.ts";
import { defineCommand } from "../flags/command.ts";
import { findCommit } from "../terminal/commit.ts";
import { jsonFlag } from "../flags/common_arguments.ts";

export const version = defineCommand({
  name: "version",
  summary: "Print the version, commit and runtime",
  description: ["flowmq --version does the same."],
  flags: { json: jsonFlag },
  examples: {
    "flowmq version": "Print the version on one line.",
  },

  run() {
    const { v8, deno } = Deno.version;
    const { target } = Deno.build;
    const commit = findCommit();
    const from = commit === undefined ? "" : `, commit ${commit}`;
    return {
      json: { version: programVersion, deno, v8, target, commit: commit ?? null },
      text: `flowmq ${programVersion} (deno ${deno}, ${target}${from})`,
    };
  },
});
