/**
 * `flowmq queue add`.
 *
 * @module
 */

import {
  type Client,
  ErrorCode,
  FlowMQError,
  type QueueInfo,
  type QueueSettings,
} from "../../../mod.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { conversionNote, settingsNotes } from "../../messages/settings_notes.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError } from "../../terminal/failures.ts";
import {
  describeSettings,
  flagDifferences,
  givenSettings,
  settingFlags,
} from "../../messages/queue_settings.ts";

export const queueAdd = clusterCommand({
  name: "queue add",
  summary: "Make a queue",
  synonyms: ["queue create", "queue new", "queue make"],
  description: [
    "A queue that exists with the same settings is fine; with other settings it is refused.",
  ],
  positionals: [{ name: "QUEUE", help: "Up to 255 bytes of UTF-8 without control characters." }],
  flags: settingFlags,
  examples: {
    "flowmq queue add mail": "A queue with the usual settings.",
    "flowmq queue add video --partitions 8 --lease 10m": "For long work by many consumers.",
    "flowmq queue add orders --order key": "One message of each key at a time, in order.",
    "flowmq queue add calls --key-rate 10 --key-concurrency 2":
      "No key gets more than that, and none waits for another.",
  },

  async answer({ flags, positionals: [name] }, ask) {
    const [{ settings, partitions }, notes] = await ask(async (client) => {
      const given = givenSettings(flags);
      const converted = await conversionNote(client, given);
      const queue = await makeQueue(client, name!, given);
      return [queue, [converted, ...await settingsNotes(client, queue)]] as const;
    });
    return {
      json: { name, settings, partitions },
      text: `queue ${name} is ready: ${describeSettings(settings)}`,
      notes,
    };
  },
});

/**
 * Creates a queue. If it exists with different settings, the error lists the differences as flags.
 */
async function makeQueue(
  client: Client,
  name: string,
  settings: Partial<QueueSettings>,
): Promise<QueueInfo> {
  try {
    return await client.createQueue(name, settings);
  } catch (error) {
    if (!(error instanceof FlowMQError && error.code === ErrorCode.queueExists)) throw error;
    const existing = (await client.queues()).find((queue) => queue.name === name);
    if (existing === undefined) throw error;
    throw new CommandError(
      `queue ${JSON.stringify(name)} exists with other settings: ` +
        `${flagDifferences(existing.settings, settings)} (flowmq queue edit changes them)`,
      ExitCode.refused,
      { cause: error },
    );
  }
}
