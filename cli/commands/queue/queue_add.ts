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
import { settingsWarnings } from "../../messages/settings_warnings.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError } from "../../terminal/failures.ts";
import {
  describeSettings,
  flagDifferences,
  settingFlags,
  settingsFromFlags,
} from "../../messages/queue_settings.ts";

export const queueAdd = clusterCommand({
  name: "queue add",
  summary: "Create a queue",
  synonyms: ["queue create", "queue new", "queue make"],
  description: [
    "Succeeds if the queue already exists with the given settings, and fails if one differs.",
  ],
  positionals: [{ name: "QUEUE", help: "Up to 255 bytes of UTF-8 without control characters." }],
  flags: settingFlags,
  examples: {
    "flowmq queue add mail": "Create a queue with the default settings.",
    "flowmq queue add video --partitions 8 --lease 10m": "For long jobs and many consumers.",
    "flowmq queue add reports --fair-keys":
      "Let the jobs of a key run in parallel, as for tenants.",
    "flowmq queue add calls --key-rate 10 --key-concurrency 2":
      "Set a rate limit and a concurrency limit per key. Keys do not block each other.",
  },

  async run({ flags, positionals: [name] }, client) {
    const queue = await createQueue(client, name!, settingsFromFlags(flags));
    const { settings, partitions } = queue;
    return {
      json: { name, settings, partitions },
      text: `queue ${name} is ready: ${describeSettings(settings)}`,
      notes: await settingsWarnings(client, queue),
    };
  },
});

/**
 * Creates a queue. If it exists with different settings, the error lists the differences as flags.
 */
async function createQueue(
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
      `queue ${JSON.stringify(name)} already exists with different settings: ` +
        `${flagDifferences(existing.settings, settings)} (change them with flowmq queue edit)`,
      ExitCode.refused,
      { cause: error },
    );
  }
}
