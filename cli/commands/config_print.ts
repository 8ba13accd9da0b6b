/**
 * `flowmq config print`: prints a node's effective settings and the source of each.
 *
 * @module
 */

import { formatAddress } from "../../lib/runtime/address.ts";
import type { ExplicitValue } from "../flags/arguments.ts";
import { defineCommand } from "../flags/command.ts";
import { configFlag, jsonFlag } from "../flags/common_arguments.ts";
import { settingJson, settingsText } from "../flags/config_text.ts";
import { membersOf } from "../node/node_addressing.ts";
import { nodeSettings } from "./serve.ts";

export const configPrint = defineCommand({
  name: "config print",
  summary: "Show a node's effective settings and the source of each",
  synonyms: ["config show", "config dump", "config get", "config ls", "config list"],
  description: [
    "Accepts the flags and environment variables of flowmq serve, and shows the settings " +
    "that a node would start with. A flag overrides a variable, a variable overrides the " +
    "--config file, and the file overrides the default.",
    "The output is a valid --config file. Defaults appear as comments, and secrets are " +
    "omitted.",
  ],
  positionals: [],
  flags: { ...nodeSettings, config: configFlag, json: jsonFlag },
  settings: nodeSettings,
  examples: {
    "flowmq config print > flowmq.toml": "Generate a config file to start from.",
    "flowmq config print --config /etc/flowmq/flowmq.toml":
      "Show the settings that result from this file and the current environment.",
  },

  run({ flags: values, given }) {
    const found: ReadonlyMap<PropertyKey, ExplicitValue> = given;
    const defaultText = formatAddress(membersOf(values, given).peerListen);
    const settings = { ...nodeSettings, peer: { ...nodeSettings.peer, defaultText } };
    return {
      json: Object.entries(settings).map(([key, flag]) => settingJson(key, flag, found.get(key))),
      text: settingsText(settings, given),
    };
  },
});
