/**
 * `flowmq queue pause`, `resume` and `cooldown`.
 *
 * @module
 */

import { clusterCommand } from "../../messages/cluster_command.ts";
import { checkMutuallyExclusive, queueArgument } from "../../flags/common_arguments.ts";
import { durationFlag, switchFlag, textFlag } from "../../flags/flags.ts";
import { withTimestamps } from "../../../server/ports/http/common/json_schema.ts";
import type { Cooldown } from "../../../mod.ts";
import { COMMAND_BOUNDS } from "../../../lib/wire/format/limits.ts";
import { formatTimestamp } from "../../messages/schedule_text.ts";
import { oneLine } from "../../terminal/format.ts";

const queuePause = clusterCommand({
  name: "queue pause",
  summary: "Pause deliveries from a queue",
  synonyms: ["queue stop", "pause"],
  description: [
    "Nothing is delivered until flowmq queue resume. Publishes and acks still work, and " +
    "consumers keep their leases. Pausing a paused queue has no effect.",
  ],
  positionals: [queueArgument],
  examples: {
    "flowmq queue pause mail": "Stop deliveries while the mail server is down.",
  },

  async run({ positionals: [name] }, client) {
    await client.queue(name!).pause();
    return { json: { name, paused: true }, text: `paused queue ${name}` };
  },
});

const queueResume = clusterCommand({
  name: "queue resume",
  summary: "Resume deliveries from a paused queue",
  synonyms: ["queue continue", "queue unpause", "queue start", "resume"],
  description: ["Resuming a queue that is not paused has no effect."],
  positionals: [queueArgument],
  examples: {
    "flowmq queue resume mail": "Start delivering again.",
  },

  async run({ positionals: [name] }, client) {
    await client.queue(name!).resume();
    return { json: { name, paused: false }, text: `resumed queue ${name}` };
  },
});

function cooldownLine({ key, untilMs }: Cooldown): string {
  const paused = key === undefined ? "the whole queue" : `key ${oneLine(JSON.stringify(key), 300)}`;
  return `${paused} is paused until ${formatTimestamp(untilMs)}`;
}

const queueCooldown = clusterCommand({
  name: "queue cooldown",
  summary: "List, start or lift the cooldowns of a queue",
  synonyms: ["queue cooldowns", "cooldown"],
  description: [
    "A cooldown pauses the deliveries of one key, or of the whole queue, until a time. Workers " +
    "start one when an API responds with 429. Without --for or --lift, this lists them.",
  ],
  positionals: [queueArgument],
  flags: {
    key: textFlag({ help: "Only the cooldown of this key." }),
    for: durationFlag({
      help: "Start a cooldown of this duration. It never shortens a longer one.",
      minimumMs: 1,
      maximumMs: COMMAND_BOUNDS.cooldownMsMax,
    }),
    lift: switchFlag({ help: "End the cooldown of --key, or else all of the queue." }),
  },
  examples: {
    "flowmq queue cooldown hooks": "List the cooldowns.",
    "flowmq queue cooldown hooks --key acme --lift": "Resume the jobs of one key now.",
  },

  async answer({ flags: { key, for: forMs, lift }, positionals: [name] }, withCluster) {
    checkMutuallyExclusive({ "--for": forMs, "--lift": lift });
    return await withCluster(async (client) => {
      const queue = client.queue(name!);
      if (lift) {
        const lifted = await queue.liftCooldowns({ key });
        return { json: { lifted }, text: lifted ? "lifted" : "no such cooldown was running" };
      }
      if (forMs !== undefined) {
        const cooldown = await queue.cooldown({ key, forMs });
        return { json: withTimestamps(cooldown), text: cooldownLine(cooldown) };
      }
      const { cooldowns: all, unlisted } = await queue.cooldowns();
      const cooldowns = all.filter((one) => key === undefined || (one.key ?? key) === key);
      const more = unlisted > 0 ? [`further keys with a cooldown: ${unlisted}`] : [];
      const lines = [...cooldowns.map(cooldownLine), ...more];
      const text = lines.length > 0 ? lines : "no cooldowns";
      return { json: withTimestamps({ cooldowns, unlisted }), text };
    });
  },
});

export const pauseCommands = [queuePause, queueResume, queueCooldown];
