/**
 * `flowmq import`: publishes messages from JSON lines.
 *
 * @module
 */

import { withPermission } from "../../../client/internal.ts";
import {
  type PublishMessageOptions,
  type Queue,
  QueueNotFoundError,
  type QueueReport,
} from "../../../mod.ts";
import { crc32c } from "../../../storage/files/crc32c.ts";
import { encodeUtf8, partitionOfKey } from "../../../lib/wire/mod.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { jsonSource } from "../../messages/message_source.ts";
import { PublishRun, type SequencedReceipt } from "../../messages/publish_run.ts";
import { knownTopic } from "../../messages/topic_lookup.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { switchFlag, textFlag } from "../../flags/flags.ts";

/** This many consecutive keyless messages go to one partition, so that they share a batch. */
const runLength = 256;

export const importQueue = clusterCommand({
  name: "import",
  summary: "Publish messages from JSON lines, as written by flowmq export",
  synonyms: ["queue import", "queue load", "load", "upload"],
  description: [
    "Each line is a message in the format of flowmq export, flowmq sub --json or flowmq " +
    "queue peek --json. A message without a delay is ready immediately, even if the queue " +
    "has a default delay. Exits when every message is confirmed. Errors include the line " +
    "number.",
    "With --producer, an interrupted import can be resumed with the same input and name: " +
    "lines that are already stored are skipped by position. Input with a different first " +
    "message counts as a new import. The cluster retains the name for a week after its last " +
    "use. If partitions are added to the queue in between, all lines are stored again.",
  ],
  positionals: [
    { name: "QUEUE", help: "The queue. It is created if it does not exist." },
    {
      name: "FILE",
      help: "The input file. If omitted or -, stdin is read.",
      optional: true,
      dashIsStream: true,
    },
  ],
  flags: {
    producer: textFlag({
      valueName: "NAME",
      help: "A name that makes this import idempotent, so that each line is stored once.",
    }),
    noCreate: switchFlag({ help: "Fail if the queue does not exist instead of creating it." }),
  },
  examples: {
    "flowmq import orders orders.jsonl": "Import an exported queue.",
    "flowmq import orders orders.jsonl --producer july":
      "Store each line exactly once, even if the command is rerun after a crash.",
  },

  async answer({ flags, positionals: [name, path] }, withCluster, terminal) {
    using file = path === undefined ? undefined : await Deno.open(path);
    const source = jsonSource(file?.readable ?? terminal.stdin, path);
    const create = !flags.noCreate;
    if (path === undefined && terminal.stdinIsTerminal) {
      terminal.stderr.line(
        terminal.stderr.paint.dim("Enter one JSON message per line. Ctrl-D ends the input."),
      );
    }
    return await withCluster(async (client) => {
      const queue = client.queue(name!);
      const found = await findQueue(queue, create);
      const hasDefaultDelay = found !== undefined && found.settings.delayMs > 0;
      const publish = flags.producer === undefined
        ? (body: Uint8Array, options: PublishMessageOptions) =>
          queue.publish(body, { ...options, create })
        : idempotentPublisher(queue, flags.producer, found?.partitions.length ?? 1, create);
      const publishing = new PublishRun({
        client,
        queue: name!,
        topic: knownTopic(client, name!),
        source,
        publish: ({ body, properties = {} }) => {
          const isTimed = properties.delayMs !== undefined || properties.at !== undefined;
          return publish(
            body,
            hasDefaultDelay && !isTimed ? { ...properties, delayMs: 0 } : properties,
          );
        },
        printsReceipts: false,
        isUnique: true,
      }, terminal);
      const messages = await publishing.run();
      if (terminal.interrupted.aborted) return ExitCode.interrupted;
      const { alreadyStored: known } = publishing;
      const skipNote = flags.producer === undefined || known === 0
        ? undefined
        : "lines that an earlier run stored were skipped by position, without comparing them. If the input " +
          "has changed since, as a new export does, messages are missing: import it under another --producer";
      return {
        json: { queue: name, messages, known },
        text: publishing.summary(),
        textNotes: [skipNote],
      };
    });
  },
});

/** Looks up a queue. Returns `undefined` if it is missing and will be created on publish. */
async function findQueue(queue: Queue, create: boolean): Promise<QueueReport | undefined> {
  try {
    return await queue.info();
  } catch (error) {
    if (create && error instanceof QueueNotFoundError) return undefined;
    throw withPermission(error, "publish to", "publish", queue.name);
  }
}

/**
 * Publishes idempotently, through one named producer per partition. The partition depends only on
 * the input, so a rerun assigns the same sequence numbers. A different partition count would break
 * that, so the count is part of the producer name.
 */
function idempotentPublisher(
  queue: Queue,
  name: string,
  partitions: number,
  create: boolean,
): (body: Uint8Array, options: PublishMessageOptions) => Promise<SequencedReceipt> {
  const open = (id: string) =>
    Promise.all(
      Array.from(
        { length: partitions },
        (_, partition) => queue.producer(id, { partition, create }),
      ),
    );
  let opening: ReturnType<typeof open> | undefined;
  const next = new Array<number>(partitions).fill(0);
  let keylessCount = 0;
  return async (body, options) => {
    const routingKey = options.key ?? options.unique;
    const partition = routingKey === undefined
      ? Math.floor(keylessCount++ / runLength) % partitions
      : partitionOfKey(routingKey, partitions);
    const sequence = next[partition]!++;
    // Drop the other deduplication options: with a named producer, a deduplication key lasts only
    // while its message is in the queue.
    const { uniqueForMs: _, uniqueUntil: __, uniqueDigest: ___, ...known } = options;
    // The name ends in a checksum of the first message. Without it, the first lines of another file
    // would be skipped as already stored.
    opening ??= open(
      `${name}/${partitions}/${crc32c(body, crc32c(encodeUtf8(options.key ?? ""))).toString(16)}`,
    );
    const producers = await opening;
    return { sequence, ...await producers[partition]!.publish(body, { ...known, sequence }) };
  };
}
