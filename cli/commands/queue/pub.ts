/**
 * `flowmq pub`: publishes messages from the command line or a pipe.
 *
 * @module
 */

import {
  type MessageHeaders,
  type PublishMessageOptions,
  type Queue,
  QueueNotFoundError,
  type Topic,
} from "../../../mod.ts";
import { routingKeyProblem, topicNameOf } from "../../../format/topic.ts";
import { omitUndefined } from "../../../lib/runtime/omit_undefined.ts";
import { suspiciousTimeWarning } from "../../../lib/text/times.ts";
import { messageTimeMsMax, uniqueForMsMax } from "../../../lib/wire/format/limits.ts";
import { flagName } from "../../flags/arguments.ts";
import { clusterCommand, type ClusterValues } from "../../messages/cluster_command.ts";
import {
  checkMutuallyExclusive,
  collectHeaders,
  priorityFlag,
} from "../../flags/common_arguments.ts";
import { describeError } from "../../terminal/describe_error.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { UsageError } from "../../terminal/failures.ts";
import {
  choiceFlag,
  durationFlag,
  headersFlag,
  integerFlag,
  switchFlag,
  textFlag,
  timeFlag,
} from "../../flags/flags.ts";
import { atMostOne, messageSource } from "../../messages/message_source.ts";
import {
  checkJoinable,
  describeUnmatched,
} from "../../../server/ports/http/common/publish_checks.ts";
import {
  withProperties,
  withRoutingKey,
} from "../../../server/ports/http/common/published_message.ts";
import { PublishRun, type SequencedReceipt } from "../../messages/publish_run.ts";
import { inheritedTrace, withTrace } from "../../messages/trace_variables.ts";
import { findTopic, intendedTopic } from "../../messages/topic_lookup.ts";
import type { Terminal } from "../../terminal/terminal.ts";
import { checkTicket } from "../../flags/id_arguments.ts";
import { jobIdProblem, withPermission } from "../../../client/internal.ts";

const flags = {
  key: textFlag({
    help: "Messages with the same key go to the same partition, so they keep their order.",
  }),
  routingKey: textFlag({
    valueName: "KEY",
    help: "For a topic: the routing key that its subscriptions match, such as order.paid.eu.",
  }),
  jobId: textFlag({
    valueName: "ID",
    help: "An id of your choice: flowmq job then accepts QUEUE/jobs/ID.",
  }),
  header: headersFlag({ short: "H", help: "A header to set on every message." }),
  delay: durationFlag({
    help: "Delay delivery by this long.",
    maximumMs: messageTimeMsMax,
  }),
  at: timeFlag({ help: "Delay delivery until this time." }),
  ttl: durationFlag({
    help: "Time to live: the message expires after this long, unless it is leased then.",
    minimumMs: 1,
    maximumMs: messageTimeMsMax,
  }),
  priority: priorityFlag,
  unique: textFlag({
    help: "Deduplication key: skip the message if one with the same key is in the queue.",
  }),
  uniqueFor: durationFlag({
    help:
      "With --unique, the deduplication window: skip the message if the key was used this recently.",
    minimumMs: 1,
    maximumMs: uniqueForMsMax,
  }),
  uniqueUntil: choiceFlag(["delivery"], {
    help: "With --unique, release the deduplication key on first delivery instead of on ack.",
  }),
  debounce: durationFlag({
    help:
      "With --unique, replace the waiting message with that key, and delay delivery by this long.",
    minimumMs: 1,
    maximumMs: messageTimeMsMax,
  }),
  debounceMax: durationFlag({
    help: "With --debounce, the maximum wait, measured from the first message of a burst.",
    minimumMs: 1,
    maximumMs: messageTimeMsMax,
  }),
  join: textFlag({
    valueName: "TICKET",
    help: "Add the messages to the job batch with this ticket, from flowmq batch create.",
  }),
  lines: switchFlag({ help: "Publish each line of stdin as a message. The default without BODY." }),
  whole: switchFlag({ help: "Publish all of stdin as one message, unmodified." }),
  fromJson: switchFlag({
    help: "Read stdin as JSON lines in the format of flowmq sub --json. Flags override their " +
      "fields.",
  }),
  producer: textFlag({
    valueName: "NAME",
    help: "Publish idempotently as this named producer, with sequence numbers, to one partition.",
  }),
  sequence: integerFlag({
    help: "With --producer, the first sequence number. Messages that are already stored are " +
      "skipped.",
    defaultText: "the next one",
    minimum: 0,
  }),
  partition: integerFlag({
    help: "With --producer, the partition to publish to.",
    defaultText: "0",
    minimum: 0,
  }),
  failWhenFull: switchFlag({ help: "Fail at once if the queue is full instead of waiting." }),
  noCreate: switchFlag({ help: "Fail if the queue does not exist instead of creating it." }),
};

type Values = ClusterValues<typeof flags>;

/** The number of distinct sets of headers that are checked, which bounds the cost for a stream. */
const CHECKS_MAX = 1_000;

/**
 * Warns when `flowmq pub` sends a message to a topic that has no queue for it. Such a publish
 * succeeds, so a misspelled routing key would otherwise go unnoticed.
 */
class UnmatchedWarning {
  readonly #checks = new Map<string, Promise<void>>();
  #isDone = false;

  constructor(readonly topic: Topic, readonly terminal: Pick<Terminal, "stderr">) {}

  /** Checks a message in the background. Only the first unmatched one is reported. */
  check(headers: MessageHeaders = {}): void {
    if (this.#isDone || this.#checks.size >= CHECKS_MAX) return;
    const key = JSON.stringify(headers);
    if (!this.#checks.has(key)) this.#checks.set(key, this.#route(headers));
  }

  /** Waits for the checks that have started. */
  async finish(): Promise<void> {
    await Promise.all(this.#checks.values());
  }

  async #route(headers: MessageHeaders): Promise<void> {
    const message = await describeUnmatched(this.topic, headers, "--routing-key");
    if (this.#isDone || message === undefined) return;
    this.#isDone = true;
    this.terminal.stderr.line(
      `no subscription of topic ${JSON.stringify(this.topic.name)} matches ${message}, so the ` +
        "message is dropped (list the subscriptions with: flowmq topic info)",
    );
  }
}

function publishOptions(values: Values): PublishMessageOptions {
  const { key, header, delay, at, ttl, priority, unique, uniqueFor, uniqueUntil, noCreate } =
    values;
  const { debounce, debounceMax } = values;
  checkMutuallyExclusive({ "--delay": delay, "--at": at, "--debounce": debounce });
  for (const name of ["sequence", "partition"] as const) {
    if (values[name] !== undefined && values.producer === undefined) {
      throw new UsageError(`--${name} needs --producer`);
    }
  }
  for (const name of ["uniqueFor", "uniqueUntil", "debounce"] as const) {
    if (values[name] !== undefined && unique === undefined && !values.fromJson) {
      throw new UsageError(`${flagName(name)} needs --unique`);
    }
  }
  if (debounceMax !== undefined && !(debounce !== undefined && debounce <= debounceMax)) {
    throw new UsageError("--debounce-max needs a --debounce that is no longer than it");
  }
  checkMutuallyExclusive({
    "--debounce": debounce,
    "--unique-for": uniqueFor,
    "--unique-until": uniqueUntil,
    "--producer": values.producer,
  });
  for (const name of ["join", "producer"] as const) {
    checkMutuallyExclusive({
      "--fail-when-full": values.failWhenFull,
      [`--${name}`]: values[name],
    });
  }
  const problem = routingKeyProblem(values.routingKey);
  if (problem !== undefined) throw new UsageError(`cannot use --routing-key: ${problem}`);
  const { jobId } = values;
  const idProblem = jobId === undefined ? undefined : jobIdProblem(jobId);
  if (idProblem !== undefined) throw new UsageError(`cannot use --job-id: ${idProblem}`);
  const headers = withRoutingKey(collectHeaders(header), values.routingKey);
  return {
    ...omitUndefined({ key, jobId, delayMs: delay, at, ttlMs: ttl, priority }),
    ...omitUndefined({ unique, uniqueForMs: uniqueFor, uniqueUntil }),
    ...omitUndefined({ debounceMs: debounce, debounceMaxMs: debounceMax }),
    ...(Object.keys(headers).length === 0 ? {} : { headers }),
    ...(values.join === undefined ? {} : { batchTicket: checkTicket(values.join) }),
    ...(values.failWhenFull ? { failWhenFull: true } : {}),
    create: !noCreate,
  };
}

/** Returns a function that publishes to the queue, with `--producer` in sequence. */
async function publisherOf(
  queue: Queue,
  { producer: name, sequence: first, partition = 0, noCreate }: Values,
): Promise<(body: Uint8Array, options: PublishMessageOptions) => Promise<SequencedReceipt>> {
  if (name === undefined) return (body, options) => queue.publish(body, options);
  // The producer needs no cleanup: closing the client closes it.
  const producer = await queue.producer(name, { partition, create: !noCreate });
  let next = first ?? producer.nextSequence;
  return async (body, { create: _create, ...options }) => {
    const sequence = next++;
    return { sequence, ...await producer.publish(body, { ...options, sequence }) };
  };
}

/**
 * Creates the queue although the input was empty, so that its consumers do not fail on a missing
 * queue. A failure only prints a warning, because no message is lost.
 */
async function createIfMissing(queue: Queue, { stderr }: Terminal): Promise<void> {
  try {
    await queue.info();
  } catch (error) {
    if (!(error instanceof QueueNotFoundError)) return;
    try {
      await using consumer = queue.consume({ create: true, drain: true });
      await consumer.next();
    } catch (error) {
      stderr.line(
        `queue ${queue.name} does not exist and could not be created: ${describeError(error).line}`,
      );
    }
  }
}

export const pub = clusterCommand({
  name: "pub",
  summary: "Publish messages from an argument, a pipe or a file",
  synonyms: ["publish", "send", "put", "push", "produce"],
  description: [
    "Without BODY, each line of stdin is published as soon as it arrives. A line ends with " +
    "\\n or \\r\\n. The command exits when every message is confirmed, which means that it " +
    "is on disk on a majority of the nodes. It stops at the first message that cannot be " +
    "confirmed, and the exit code gives the reason. It always prints the number of confirmed " +
    "messages.",
    "Lines must be UTF-8, or UTF-16 with a byte order mark, and are published as UTF-8 without " +
    "the mark. For binary data, use --whole, which converts nothing.",
    "If TRACEPARENT is set, messages without a traceparent header continue that trace.",
  ],
  positionals: [
    {
      name: "QUEUE",
      help:
        "The queue, which is created if it does not exist, or topic:NAME for an existing topic.",
    },
    {
      name: "BODY",
      help: "The message body. If omitted or -, messages are read from stdin.",
      optional: true,
      dashIsStream: true,
    },
  ],
  flags,
  examples: {
    "flowmq pub greetings 'hello world'": "Publish one message.",
    "id=$(flowmq pub jobs 'resize cat.jpg' --json | jq -r .id)":
      "Get the message ID in a script, for flowmq job wait.",
    "tail -f app.log | flowmq pub logs": "Publish each line as it is written.",
    "tail -f app.log | flowmq pub logs --timeout 1d":
      "Keep retrying through an outage of up to a day.",
    "flowmq pub images --whole -H type:image/png < photo.png":
      "Publish a file as one message, with a header.",
    "flowmq pub orders --from-json < saved.jsonl":
      "Republish the output of flowmq sub --json, with keys and headers.",
    "flowmq pub mails 'Your coffee is cold' --delay 10m": "Deliver in ten minutes.",
    "flowmq pub reports monthly --at 2027-01-01T06:00 --unique monthly":
      "Deliver at a given time (local, unless it has a zone). Rerunning adds no duplicate.",
    "flowmq pub orders 'one coffee' --unique order-17 --unique-for 1d":
      "Deduplicate for a day, even after the message is acked.",
    "flowmq pub reindex now --unique reindex --unique-until delivery":
      "Skip the message if a duplicate is waiting, but not if one is being processed.",
    "flowmq pub reindex doc-7 --unique doc-7 --debounce 5s --debounce-max 1m":
      "Deliver only the last message of a burst, after 5 quiet seconds or at most a minute.",
    "flowmq pub orders --producer import-7 --sequence 0 < orders.txt":
      "Store each line exactly once, even if the command is rerun after a crash.",
    "flowmq pub topic:orders 'one coffee' --routing-key order.paid":
      "Publish to a topic. A warning is printed if no subscription matches.",
    "flowmq pub numbers -- -5": "Publish a body that starts with a dash.",
  },

  async answer({ flags: values, positionals: [name, body], hasDash }, withCluster, terminal) {
    const hasPrefix = topicNameOf(name!) !== undefined;
    if (values.routingKey !== undefined && !hasPrefix) {
      throw new UsageError(`--routing-key needs a topic: did you mean flowmq pub topic:${name}?`);
    }
    if (hasDash) {
      // Print a note, because a script may have meant the dash as the message body.
      terminal.stderr.line("reading from stdin; to publish a literal dash, use -- -");
    }
    const input = messageSource(body, values, terminal);
    // Only a debounce is meant to keep one message of several.
    const source = values.unique === undefined || values.debounce !== undefined ? input : atMostOne(
      input,
      "the input has several lines, and --unique would store only the first: use --whole for one " +
        "message, or --from-json with a deduplication key in each line",
    );
    const options = publishOptions(values);
    const trace = inheritedTrace(terminal);
    const timeWarning = values.at && suspiciousTimeWarning(values.at.getTime(), Date.now());
    if (timeWarning !== undefined) terminal.stderr.line(`--at ${timeWarning}`);
    return await withCluster(async (client) => {
      if (values.join !== undefined) {
        await checkJoinable(client, values.join, { signal: terminal.interrupted });
      }
      const queue = client.queue(name!);
      const topic = await findTopic(client, name!).catch((error) =>
        Promise.reject(withPermission(error, "publish to", "publish", name!))
      );
      const unmatched = topic && new UnmatchedWarning(topic, terminal);
      const publish = await publisherOf(queue, values);
      let first: Promise<SequencedReceipt> | undefined;
      const publishing = new PublishRun({
        client,
        queue: name!,
        topic: topic?.name,
        source,
        publish: (message) => {
          const all = withTrace(withProperties(message, options), trace);
          unmatched?.check(all.headers);
          const receipt = publish(message.body, all);
          first ??= receipt;
          return receipt;
        },
        printsReceipts: values.json,
        isUnique: values.unique !== undefined,
      }, terminal);
      const published = await publishing.run();
      await unmatched?.finish();
      // Only a queue's first message pays for this lookup.
      const isNew = !hasPrefix && !terminal.interrupted.aborted && (await first)?.offset === 0;
      if (isNew && await intendedTopic(client, name!) !== undefined) {
        terminal.stderr.line(
          `published to queue ${name}, not to the topic of that name: for the topic, use topic:${name}`,
        );
      }
      if (published === 0 && !hasPrefix && !values.noCreate && !terminal.interrupted.aborted) {
        await createIfMissing(queue, terminal);
      }
      if (!values.json) terminal.stderr.line(publishing.summary());
      return terminal.interrupted.aborted ? ExitCode.interrupted : ExitCode.ok;
    });
  },
});
