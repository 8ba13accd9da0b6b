/**
 * `flowmq pub`: publishes messages from the command line or a pipe.
 *
 * @module
 */

import {
  type NamedProducer,
  type PublishMessageOptions,
  type Queue,
  QueueNotFoundError,
} from "../../../mod.ts";
import { oddTime } from "../../../text/times.ts";
import { messageTimeMsMax, uniqueForMsMax } from "../../../wire/format/limits.ts";
import { clusterCommand, type ClusterValues } from "../../messages/cluster_command.ts";
import { headersOf, onlyOneOf, priorityFlag } from "../../flags/common_arguments.ts";
import { describeError } from "../../terminal/describe_error.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { UsageError } from "../../terminal/failures.ts";
import {
  choiceFlag,
  durationFlag,
  headersFlag,
  integerFlag,
  onlyGiven,
  switchFlag,
  textFlag,
  timeFlag,
} from "../../flags/flags.ts";
import { messageSource } from "../../messages/message_source.ts";
import { withProperties } from "../../../http/common/published_message.ts";
import { type Numbered, Publishing } from "../../messages/publishing.ts";
import type { Terminal } from "../../terminal/terminal.ts";

const flags = {
  key: textFlag({
    help: "Messages with the same key go to the same partition, so they keep their order.",
  }),
  header: headersFlag({ short: "H", help: "A header of every message." }),
  delay: durationFlag({
    help: "Nobody gets a message before so much time has passed.",
    maximumMs: messageTimeMsMax,
  }),
  at: timeFlag({ help: "Nobody gets a message before this time." }),
  ttl: durationFlag({
    help: "A message expires after so much time, if nobody holds it then.",
    minimumMs: 1,
    maximumMs: messageTimeMsMax,
  }),
  priority: priorityFlag,
  unique: textFlag({
    help: "Store the message only if no message with this text is in the queue.",
  }),
  uniqueFor: durationFlag({
    help: "With --unique, store it only if none was published with this text within so much time.",
    minimumMs: 1,
    maximumMs: uniqueForMsMax,
  }),
  uniqueUntil: choiceFlag(["delivery"], {
    help:
      "With --unique, the text is free again when the message is first delivered, and not when it is acked.",
  }),
  lines: switchFlag({ help: "Each line of stdin is a message: the default without BODY." }),
  whole: switchFlag({ help: "All of stdin is one message, byte by byte." }),
  fromJson: switchFlag({
    help:
      "Each line of stdin is a message as flowmq sub --json prints it. Flags override what the line says.",
  }),
  producer: textFlag({
    valueName: "NAME",
    help: "Publish as this producer, whose messages are numbered, in one partition.",
  }),
  sequence: integerFlag({
    help:
      "With --producer, the number of the first message. Messages that are stored already are skipped.",
    defaultText: "the next one",
    minimum: 0,
  }),
  partition: integerFlag({
    help: "With --producer, the partition that it publishes to.",
    defaultText: "0",
    minimum: 0,
  }),
  noCreate: switchFlag({ help: "Do not make the queue if it does not exist." }),
};

type Values = ClusterValues<typeof flags>;

function publishOptions(values: Values, terminal: Terminal): PublishMessageOptions {
  const { key, header, delay, at, ttl, priority, unique, uniqueFor, uniqueUntil, noCreate } =
    values;
  onlyOneOf({ "--delay": delay !== undefined, "--at": at !== undefined });
  for (const name of ["sequence", "partition"] as const) {
    if (values[name] !== undefined && values.producer === undefined) {
      throw new UsageError(`--${name} needs --producer`);
    }
  }
  if (uniqueFor !== undefined && unique === undefined && !values.fromJson) {
    throw new UsageError("--unique-for needs --unique");
  }
  if (uniqueUntil !== undefined && unique === undefined && !values.fromJson) {
    throw new UsageError("--unique-until needs --unique");
  }
  onlyOneOf({
    "--unique-for": uniqueFor !== undefined,
    "--unique-until": uniqueUntil !== undefined,
    "--producer": values.producer !== undefined,
  });
  return {
    ...onlyGiven({ key, delayMs: delay, at, ttlMs: ttl, priority }),
    ...onlyGiven({ unique, uniqueForMs: uniqueFor, uniqueUntil }),
    ...(header.length === 0 ? {} : { headers: headersOf(header, terminal) }),
    create: !noCreate,
  };
}

async function openProducer(
  queue: Queue,
  { producer, partition = 0, noCreate }: Values,
): Promise<NamedProducer | undefined> {
  if (producer === undefined) return undefined;
  return await queue.producer(producer, { partition, create: !noCreate });
}

/**
 * Returns a function that publishes through the named producer with consecutive sequence numbers.
 * Without a producer, that function returns `undefined`.
 */
function numbered(
  producer: NamedProducer | undefined,
  first: number | undefined,
): (body: Uint8Array, options: PublishMessageOptions) => Promise<Numbered> | undefined {
  if (producer === undefined) return () => undefined;
  let next = first ?? producer.nextSequence;
  return async (body, options) => {
    const sequence = next++;
    return { sequence, ...await producer.publish(body, { ...options, sequence }) };
  };
}

/**
 * Creates the queue after empty input, so that its consumers do not fail on a day without messages.
 * A failure is only reported, because no message is lost.
 */
async function makeQueue(queue: Queue, { stderr }: Terminal): Promise<void> {
  try {
    await queue.info();
  } catch (error) {
    if (!(error instanceof QueueNotFoundError)) return;
    try {
      await using consumer = queue.consume({ create: true, drain: true });
      await consumer.next();
    } catch (error) {
      stderr.line(
        `queue ${queue.name} is not there, and was not made: ${describeError(error).line}`,
      );
    }
  }
}

export const pub = clusterCommand({
  name: "pub",
  summary: "Publish messages: an argument, the lines of a pipe, or a whole file",
  synonyms: ["publish", "send", "put", "push", "produce"],
  description: [
    "Without BODY each line of stdin becomes a message, as soon as it is there; a line ends with " +
    "\\n or \\r\\n. Ends when every message is confirmed, which means that it is on the disks of a " +
    "majority of the nodes. The first message that cannot be confirmed ends the command, and " +
    "the exit code says why. The command always prints how many were confirmed.",
    "Text files from Windows are read as text: UTF-16 becomes UTF-8, and the byte order mark at the start " +
    "is removed. Everything else passes byte by byte; with --whole, all of it does.",
  ],
  positionals: [
    { name: "QUEUE", help: "The queue; it is made if it does not exist." },
    {
      name: "BODY",
      help: "The message. Without it, or with a dash for it, messages come from stdin.",
      optional: true,
      dashIsStdin: true,
    },
  ],
  flags,
  examples: {
    "flowmq pub greetings 'hello world'": "One message.",
    "tail -f app.log | flowmq pub logs": "Each line as it is written.",
    "tail -f app.log | flowmq pub logs --timeout 1d": "The same, also through an outage.",
    "flowmq pub images --whole -H type:image/png < photo.png":
      "A file as one message, with a header.",
    "flowmq pub orders --from-json < saved.jsonl":
      "What flowmq sub --json has printed, with keys and headers.",
    "flowmq pub mails 'Your coffee is cold' --delay 10m": "Not yet.",
    "flowmq pub reports monthly --at 2027-01-01T06:00 --unique monthly":
      "At a time, here where no zone is given; and once, however often this is run.",
    "flowmq pub orders 'one coffee' --unique order-17 --unique-for 1d":
      "Once a day at most, also if it is done by then.",
    "flowmq pub reindex now --unique reindex --unique-until delivery":
      "Once more, unless one waits already; also while one is at work.",
    "flowmq pub orders --producer import-7 --sequence 0 < orders.txt":
      "Each line exactly once, also when this is run again after a crash.",
    "flowmq pub numbers -- -5": "A body that starts with a dash.",
  },

  async answer({ flags: values, positionals: [name, body], hasDash }, ask, terminal) {
    if (hasDash) {
      // A script may pass a variable whose value happens to be a dash.
      terminal.stderr.line("a dash stands for stdin: -- - publishes one");
    }
    const source = messageSource(body, values, terminal);
    const options = publishOptions(values, terminal);
    const odd = values.at && oddTime(values.at.getTime(), Date.now());
    if (odd !== undefined) terminal.stderr.line(`--at ${odd}`);
    return await ask(async (client) => {
      const queue = client.queue(name!);
      // The producer is closed with the client.
      const producer = await openProducer(queue, values);
      const next = numbered(producer, values.sequence);
      const publishing = new Publishing({
        client,
        queue: name!,
        source,
        publish: (message) => {
          const all = withProperties(message, options);
          return next(message.body, all) ?? queue.publish(message.body, all);
        },
        printsReceipts: values.json,
        isUnique: values.unique !== undefined,
      }, terminal);
      const published = await publishing.run();
      if (published === 0 && !values.noCreate && !terminal.interrupted.aborted) {
        await makeQueue(queue, terminal);
      }
      if (!values.json) terminal.stderr.line(publishing.summary());
      return terminal.interrupted.aborted ? ExitCode.interrupted : ExitCode.ok;
    });
  },
});
