/**
 * `flowmq import`: publishes messages from JSON lines.
 *
 * @module
 */

import {
  type PublishMessageOptions,
  type Queue,
  QueueNotFoundError,
  type QueueReport,
} from "../../../mod.ts";
import { crc32c } from "../../../storage/files/crc32c.ts";
import { encodeUtf8, partitionOfKey } from "../../../wire/mod.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { jsonSource } from "../../messages/message_source.ts";
import { type Numbered, Publishing } from "../../messages/publishing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { switchFlag, textFlag } from "../../flags/flags.ts";

/** This many consecutive keyless messages go to one partition, so that they share a batch. */
const runLength = 256;

export const importQueue = clusterCommand({
  name: "import",
  summary: "Publish lines of JSON, as flowmq export writes them",
  synonyms: ["queue import", "queue load", "load", "upload"],
  description: [
    "Each line is a message: flowmq export, flowmq sub --json and flowmq queue peek --json write such " +
    "lines. A message that says no delay can be delivered at once, also where the queue has a delay. Ends " +
    "when every message is confirmed; an error names the line.",
    "With --producer, an import that broke off can be run again with the same lines and the same name: " +
    "lines that are stored already are skipped by position. Input with another first message is a new import. The cluster remembers the name for a week after its last " +
    "use. If the queue gets more partitions meanwhile, all lines are stored again.",
  ],
  positionals: [
    { name: "QUEUE", help: "The queue; it is made if it does not exist." },
    {
      name: "FILE",
      help: "The file with the lines. Without it, or with a dash for it, they come from stdin.",
      optional: true,
      dashIsStdin: true,
    },
  ],
  flags: {
    producer: textFlag({
      valueName: "NAME",
      help: "A name of your choice for this import, to store each line once.",
    }),
    noCreate: switchFlag({ help: "Do not make the queue if it does not exist." }),
  },
  examples: {
    "flowmq import orders orders.jsonl": "What flowmq export has written.",
    "flowmq import orders orders.jsonl --producer july":
      "The same, and each line exactly once, also when this is run again after a crash.",
  },

  async answer({ flags, positionals: [name, path] }, ask, terminal) {
    using file = path === undefined ? undefined : await Deno.open(path);
    const source = jsonSource(file?.readable ?? terminal.stdin, terminal, path);
    const create = !flags.noCreate;
    if (path === undefined && terminal.stdinIsTerminal) {
      terminal.stderr.line(terminal.stderr.paint.dim("One message a line, as JSON; Ctrl-D ends."));
    }
    return await ask(async (client) => {
      const queue = client.queue(name!);
      const found = await findQueue(queue, create);
      const isLate = found !== undefined && found.settings.delayMs > 0;
      const publish = flags.producer === undefined
        ? (body: Uint8Array, options: PublishMessageOptions) =>
          queue.publish(body, { ...options, create })
        : await publishOnce(queue, flags.producer, found?.partitions.length ?? 1, create);
      const publishing = new Publishing({
        client,
        queue: name!,
        source,
        publish: ({ body, properties = {} }) => {
          const isTimed = properties.delayMs !== undefined || properties.at !== undefined;
          return publish(body, isLate && !isTimed ? { ...properties, delayMs: 0 } : properties);
        },
        printsReceipts: false,
        isUnique: true,
      }, terminal);
      const messages = await publishing.run();
      if (terminal.interrupted.aborted) return ExitCode.interrupted;
      const { known } = publishing;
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
    throw error;
  }
}

/**
 * Publishes idempotently, through one named producer per partition. The partition depends only on
 * the input, so a rerun assigns the same sequence numbers. A different partition count would break
 * that, so the count is part of the producer name.
 */
async function publishOnce(
  queue: Queue,
  name: string,
  partitions: number,
  create: boolean,
): Promise<(body: Uint8Array, options: PublishMessageOptions) => Promise<Numbered>> {
  const open = (id: string) =>
    Promise.all(
      Array.from(
        { length: partitions },
        (_, partition) => queue.producer(id, { partition, create }),
      ),
    );
  // An import started by 0.3.0 has no fingerprint in its producer name.
  const earlier = await open(`${name}/${partitions}`);
  const isResumed = earlier.some(({ nextSequence }) => nextSequence > 0);
  if (!isResumed) await Promise.all(earlier.map((producer) => producer.close()));
  let opening = isResumed ? Promise.resolve(earlier) : undefined;
  const next = earlier.map(() => 0);
  let unplaced = 0;
  return async (body, options) => {
    const place = options.key ?? options.unique;
    const partition = place === undefined
      ? Math.floor(unplaced++ / runLength) % partitions
      : partitionOfKey(place, partitions);
    const sequence = next[partition]!++;
    // Named producers support only deduplication keys that last while the message is in the queue.
    const { uniqueForMs: _, uniqueUntil: __, uniqueDigest: ___, ...known } = options;
    // Without the fingerprint, the first lines of another file would be skipped as already stored.
    opening ??= open(
      `${name}/${partitions}/${crc32c(body, crc32c(encodeUtf8(options.key ?? ""))).toString(16)}`,
    );
    const producers = await opening;
    return { sequence, ...await producers[partition]!.publish(body, { ...known, sequence }) };
  };
}
