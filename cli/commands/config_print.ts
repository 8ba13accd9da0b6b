/**
 * `flowmq config print`: prints a node's effective settings and the source of each.
 *
 * @module
 */

import { formatAddress } from "../../runtime/address.ts";
import type { Given } from "../flags/arguments.ts";
import { defineCommand } from "../flags/command.ts";
import { configFlag, jsonFlag } from "../flags/common_arguments.ts";
import { settingJson, settingsText } from "../flags/config_text.ts";
import { membersOf } from "../node/node_place.ts";
import { nodeSettings } from "./serve.ts";

export const configPrint = defineCommand({
  name: "config print",
  summary: "Show every setting of a node, and where it comes from",
  synonyms: ["config show", "config dump", "config get", "config ls", "config list"],
  description: [
    "Takes the flags and variables of flowmq serve, and shows what a node would be started with: a flag " +
    "overrides a variable, a variable the file of --config, and the file the default.",
    "What it prints is a file for --config. Defaults are in it as comments, secrets are left out.",
  ],
  positionals: [],
  flags: { ...nodeSettings, config: configFlag, json: jsonFlag },
  settings: nodeSettings,
  examples: {
    "flowmq config print > flowmq.toml": "A file to begin with.",
    "flowmq config print --config /etc/flowmq/flowmq.toml":
      "What a node takes from this file, and from the variables here.",
  },

  run({ flags: values, given }) {
    const found: ReadonlyMap<PropertyKey, Given> = given;
    const defaultText = formatAddress(membersOf(values, given).peerListen);
    const settings = { ...nodeSettings, peer: { ...nodeSettings.peer, defaultText } };
    return {
      json: Object.entries(settings).map(([key, flag]) => settingJson(key, flag, found.get(key))),
      text: settingsText(settings, given),
    };
  },
});
