/**
 * `flowmq queue pause` and `flowmq queue resume`.
 *
 * @module
 */

import { clusterCommand } from "../../messages/cluster_command.ts";
import { queueArgument } from "../../flags/common_arguments.ts";

const queuePause = clusterCommand({
  name: "queue pause",
  summary: "Stop the deliveries of a queue",
  synonyms: ["queue stop", "pause"],
  description: [
    "Nothing is delivered to any consumer until flowmq queue resume. Publishes and acks go on, and what " +
    "consumers hold stays theirs. Pausing a paused queue does nothing.",
  ],
  positionals: [queueArgument],
  examples: {
    "flowmq queue pause mail": "While the mail server is away.",
  },

  async answer({ positionals: [name] }, ask) {
    await ask((client) => client.queue(name!).pause());
    return { json: { name, paused: true }, text: `paused queue ${name}` };
  },
});

const queueResume = clusterCommand({
  name: "queue resume",
  summary: "Let the deliveries of a paused queue go on",
  synonyms: ["queue continue", "queue unpause", "queue start", "resume"],
  description: ["Resuming a queue that is not paused does nothing."],
  positionals: [queueArgument],
  examples: {
    "flowmq queue resume mail": "It is back.",
  },

  async answer({ positionals: [name] }, ask) {
    await ask((client) => client.queue(name!).resume());
    return { json: { name, paused: false }, text: `resumed queue ${name}` };
  },
});

export const pauseCommands = [queuePause, queueResume];
