/**
 * `flowmq sub`: consumes messages and writes them to stdout, or passes them to a worker.
 *
 * @module
 */

import { deliveryJson } from "../../../server/ports/http/common/json_forms.ts";
import {
  type Client,
  type Delivery,
  JobCanceledError,
  LeaseExpiredError,
  type Queue,
} from "../../../mod.ts";
import { graceMsDefault, withPermission } from "../../../client/internal.ts";
import { QUEUE_SETTINGS } from "../../../format/settings.ts";
import { omitUndefined } from "../../../lib/runtime/omit_undefined.ts";
import { writeDuration } from "../../../lib/text/times.ts";
import { utf8Length } from "../../../lib/wire/format/bytes.ts";
import { messageTimeMsMax, prefetchMax, reasonBytesMax } from "../../../lib/wire/format/limits.ts";
import { jsonLine } from "../../terminal/command_output.ts";
import { clusterCommand, type ClusterValues } from "../../messages/cluster_command.ts";
import { type ExplicitValue, flagName } from "../../flags/arguments.ts";
import {
  checkMutuallyExclusive,
  clientFlags,
  queueArgument,
} from "../../flags/common_arguments.ts";
import { DeliveryPrinter } from "../../messages/delivery_printer.ts";
import { endpointFlags, endpointOf } from "../../workers/endpoint.ts";
import { PostHandler, postTimeoutMsDefault } from "../../workers/post_handler.ts";
import { type QueueWorkerOptions, runQueueWorker } from "../../workers/queue_worker.ts";
import { shellHandler } from "../../workers/shell_handler.ts";
import { describeError } from "../../terminal/describe_error.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../../terminal/failures.ts";
import {
  durationFlag,
  integerFlag,
  integersFlag,
  switchFlag,
  textFlag,
} from "../../flags/flags.ts";
import { formatCount, formatMany, formatMs } from "../../terminal/format.ts";
import { OutageMonitor } from "../../messages/outage_monitor.ts";
import { explainLeftovers, explainSilence } from "../../messages/silence.ts";
import { waitUntilBlocked } from "../../messages/unacked_drain.ts";
import { Stoppable } from "../../terminal/stoppable.ts";
import type { Terminal } from "../../terminal/terminal.ts";
import { aborted, interruptGrace } from "../../terminal/waiting.ts";

const newline = Uint8Array.of(10);
const prefetchDefault = 256;
/** A week. Timers overflow after 24 days. */
const jobTimeoutMsMax = 7 * 86_400_000;

const flags = {
  exec: textFlag({
    valueName: "COMMAND",
    help: "Run this shell command for each message instead of printing it.",
  }),
  post: textFlag({
    valueName: "URL",
    help: "Send each message to this HTTP endpoint instead of printing it.",
    insteadOf: "exec",
  }),
  ...endpointFlags,
  concurrency: integerFlag({
    help: "With --exec or --post, the maximum number of concurrent jobs.",
    defaultText: "1",
    minimum: 1,
    maximum: prefetchMax,
  }),
  jobTimeout: durationFlag({
    help: "With --exec or --post, abort a job after this time. That counts as a failed attempt.",
    defaultText: `none, with --post ${writeDuration(postTimeoutMsDefault)}`,
    minimumMs: 1,
    maximumMs: jobTimeoutMsMax,
  }),
  grace: durationFlag({
    help: "With --exec or --post, how long running jobs may take after Ctrl-C or SIGTERM.",
    defaultText: writeDuration(graceMsDefault),
    maximumMs: QUEUE_SETTINGS.leaseMs.max,
  }),
  noCreate: switchFlag({
    help: "With --exec or --post, fail if the queue does not exist instead of creating it.",
  }),
  count: integerFlag({ help: "Stop after this many messages.", minimum: 1 }),
  noWait: switchFlag({ help: "Stop when no message is ready." }),
  failEmpty: switchFlag({
    help: `Exit with ${ExitCode.nothingCame} if no message was received. Useful in shell loops.`,
  }),
  raw: switchFlag({
    help: "Print bodies unmodified, without newlines.",
  }),
  prefetch: integerFlag({
    help: "Maximum number of unacked messages in flight to this command.",
    defaultText: `${prefetchDefault}, with --no-ack ${prefetchMax}`,
    minimum: 1,
    maximum: prefetchMax,
  }),
  exclusive: switchFlag({
    help: "Be the queue's only consumer. Fails if there are others, and rejects later ones.",
  }),
  partitions: integersFlag({
    help: "Consume only from these partitions. Other consumers can take the rest.",
    defaultText: "all, including partitions added later",
    minimum: 0,
    maximum: QUEUE_SETTINGS.partitions.max - 1,
  }),
  ack: switchFlag({
    help: "Ack messages that are written to a pipe, although its reader may never read them.",
  }),
  noAck: switchFlag({
    help: "Print without acking. All messages are requeued when the command exits.",
  }),
  reject: textFlag({
    valueName: "REASON",
    help: "Reject each message with this reason, which dead-letters it.",
  }),
  nack: textFlag({
    valueName: "REASON",
    help: "Nack each message with this reason, so that it is retried with backoff.",
  }),
  release: textFlag({
    valueName: "REASON",
    help: "Requeue each message with this reason, without counting a failed attempt.",
  }),
  delay: durationFlag({
    help: "With --nack or --release, the delay before redelivery.",
    maximumMs: messageTimeMsMax,
  }),
  lease: durationFlag({
    help: "The lease duration (visibility timeout), after which a message is redelivered.",
    defaultText: "the queue's setting",
    minimumMs: QUEUE_SETTINGS.leaseMs.min,
    maximumMs: QUEUE_SETTINGS.leaseMs.max,
  }),
};

type Values = ClusterValues<typeof flags>;

/**
 * Returns the function that settles each message after it is written: an ack by default, and
 * `undefined` with `--no-ack`.
 */
function settlerOf(
  { ack, noAck, nack, release, reject, delay, count }: Values,
  terminal: Terminal,
): ((delivery: Delivery) => Promise<unknown>) | undefined {
  const given = checkMutuallyExclusive({
    "--ack": ack,
    "--no-ack": noAck,
    "--nack": nack !== undefined,
    "--release": release !== undefined,
    "--reject": reject !== undefined,
  });
  if (delay !== undefined && nack === undefined && release === undefined) {
    throw new UsageError("--delay needs --nack or --release");
  }
  const reasonBytes = utf8Length(reject ?? nack ?? release ?? "");
  if (reasonBytes > reasonBytesMax) {
    throw new UsageError(
      `the ${given} reason has ${formatCount(reasonBytes)} bytes: shorten it to ` +
        formatCount(reasonBytesMax),
    );
  }
  // A pipe does not report how much its reader has used. With one message, as in `$(…)`, there is
  // no rest that the reader could leave unread.
  if (given === undefined && count !== 1 && terminal.stdoutIsPipe) {
    throw new UsageError(
      "stdout is a pipe, so messages would be deleted before its reader has them: process them " +
        "with --exec, view them with flowmq queue peek, take one with --count 1, or add --ack",
    );
  }
  if (noAck) return undefined;
  if (reject !== undefined) return (delivery) => delivery.reject(reject);
  const reason = nack ?? release;
  if (reason === undefined) return (delivery) => delivery.ack();
  const options = { reason, ...omitUndefined({ delayMs: delay }) };
  return async (delivery) => {
    const { failure } =
      await (nack === undefined ? delivery.release(options) : delivery.nack(options));
    if (failure !== undefined) throw failure;
  };
}

/** Returns the total message limit and the prefetch. */
function limitsOf(values: Values): { countMax: number; prefetch: number } {
  const wanted = values.prefetch ?? (values.noAck ? prefetchMax : prefetchDefault);
  const countMax = values.count ?? Infinity;
  // Without acks, every message stays leased until the end, so the prefetch caps the total.
  return {
    countMax: values.noAck ? Math.min(countMax, wanted) : countMax,
    prefetch: Math.min(wanted, countMax),
  };
}

/**
 * Returns the prefetch that lets a consumer receive `wanted` messages without acking, even if all
 * are in one partition. The prefetch is split evenly among the partitions, and `share` is the most
 * that one of them delivers. A concurrency limit lowers it: waiting for more would block the queue.
 */
async function noAckPrefetch(
  queue: Queue,
  wanted: number,
  partitions: readonly number[] | undefined,
): Promise<{ prefetch: number; share: number }> {
  const { partitions: all, settings: { maxConcurrency } } = await queue.info();
  const count = (partitions ?? all).length;
  const prefetch = Math.min(prefetchMax, wanted * count);
  const leasesMax = maxConcurrency > 0 ? maxConcurrency / all.length : Infinity;
  return { prefetch, share: Math.floor(Math.min(prefetch / count, leasesMax)) };
}

const workerOnlyFlags: readonly string[] = [
  "concurrency",
  "jobTimeout",
  "grace",
  "noCreate",
];

/** The flags that can be combined with `--exec` or `--post`. */
const flagsWithWorker: ReadonlySet<string> = new Set([
  "exec",
  "post",
  ...workerOnlyFlags,
  "count",
  "noWait",
  "failEmpty",
  "lease",
  ...Object.keys({ ...endpointFlags, ...clientFlags }),
]);

/** Returns the worker options for `--exec` or `--post`. Rejects flags of the other modes. */
function workerOptions(
  values: Values,
  given: ReadonlyMap<string, ExplicitValue>,
): QueueWorkerOptions | undefined {
  const { exec, post, concurrency, count, noWait, noCreate, lease, grace, failEmpty } = values;
  const rejectFlags = (keys: readonly string[], needed: string): void => {
    const key = keys.find((key) => given.get(key)?.from === "flag");
    if (key !== undefined) throw new UsageError(`${flagName(key)} needs ${needed}`);
  };
  if (post === undefined) rejectFlags(Object.keys(endpointFlags), "--post");
  if (exec === undefined && post === undefined) {
    rejectFlags(workerOnlyFlags, "--exec or --post");
    return undefined;
  }
  if (exec?.trim() === "") {
    throw new UsageError("--exec needs a shell command, but got an empty string");
  }
  const mode = post === undefined ? "--exec" : "--post";
  for (const [key, { from }] of given) {
    if (from !== "flag" || flagsWithWorker.has(key)) continue;
    throw new UsageError(`${mode} and ${flagName(key)} are mutually exclusive`);
  }
  return {
    concurrency,
    maxJobs: count,
    drain: noWait,
    create: !noCreate,
    leaseMs: lease,
    graceMs: grace ?? graceMsDefault,
    failEmpty,
  };
}

/** Messages that were written but not settled. */
interface Unsettled {
  /** The number of messages whose lease expired before they could be settled. */
  late: number;
  /** The first settle error other than an expired lease. */
  failure?: unknown;
}

/** Other commands exit with 0 on a closed pipe, but `sub` may have acked unread messages. */
function failOnBrokenPipe(error: unknown): never {
  if (!(error instanceof Deno.errors.BrokenPipe)) throw error;
  throw new CommandError("the reader closed the pipe: the unwritten messages stay in the queue");
}

/** Creates a printer that writes messages to stdout in the selected format and settles them. */
function deliveryPrinter(
  { json, raw }: Values,
  settle: ((delivery: Delivery) => Promise<unknown>) | undefined,
  unsettled: Unsettled,
  { stdout }: Terminal,
): DeliveryPrinter<Delivery> {
  return new DeliveryPrinter<Delivery>({
    format(delivery) {
      if (json) return [jsonLine(deliveryJson(delivery))];
      return raw ? [delivery.body] : [delivery.body, newline];
    },
    write: (bytes) => stdout.write(bytes).catch(failOnBrokenPipe),
    settle,
    onSettleFailed(error) {
      // A canceled message is not redelivered, so there is nothing to report.
      if (error instanceof JobCanceledError) return;
      if (error instanceof LeaseExpiredError) unsettled.late++;
      else unsettled.failure ??= error;
    },
  });
}

async function print(
  client: Client,
  queueName: string,
  values: Values,
  settle: ((delivery: Delivery) => Promise<unknown>) | undefined,
  outageTimeoutMs: number,
  terminal: Terminal,
): Promise<ExitCode> {
  const { partitions } = values;
  const limits = limitsOf(values);
  const queue = client.queue(queueName);
  const { prefetch, share } = values.noAck
    ? await noAckPrefetch(queue, limits.prefetch, partitions).catch((error) =>
      Promise.reject(withPermission(error, "consume from", "consume", queueName))
    )
    : { prefetch: limits.prefetch, share: Infinity };
  const unsettled: Unsettled = { late: 0 };
  const printer = deliveryPrinter(values, settle, unsettled, terminal);
  if (partitions !== undefined && new Set(partitions).size < partitions.length) {
    throw new UsageError("--partitions names a partition twice");
  }
  const consumer = queue.consume({
    prefetch,
    exclusive: values.exclusive,
    drain: values.noWait,
    ...omitUndefined({ leaseMs: values.lease, partitions }),
  });
  const deliveries = new Stoppable(consumer);
  using watch = new OutageMonitor(client.cluster, terminal.stderr, outageTimeoutMs, terminal.clock);
  void Promise.race([aborted(terminal.interrupted), printer.broken, watch.timedOut])
    .then(() => deliveries.stop());
  using gracePeriod = interruptGrace(terminal);
  // After Ctrl-C, pending responses get a grace period, except during an outage.
  const grace = Promise.race([
    aborted(terminal.interrupted).then(() =>
      watch.problem === "" ? gracePeriod.expired : undefined
    ),
    watch.timedOut,
  ]);
  const silence = new AbortController();
  void explainSilence(client, queueName, terminal, silence.signal);
  const takenByPartition = new Map<number, number>();
  const finished = new AbortController();
  let blocked = 0;
  if (values.noAck && values.noWait) {
    const unacked = { queue: queueName, partitions, taken: takenByPartition };
    void waitUntilBlocked(client, unacked, finished.signal, terminal.clock).then((left = 0) => {
      blocked = left;
      deliveries.stop();
    });
  }
  let taken = 0;
  // Set once the total limit is reached, or one partition has delivered its share.
  let isFull = false;
  try {
    for await (const delivery of deliveries) {
      silence.abort();
      watch.recordTraffic();
      printer.print(delivery);
      const ofPartition = (takenByPartition.get(delivery.partition) ?? 0) + 1;
      takenByPartition.set(delivery.partition, ofPartition);
      isFull = ++taken === limits.countMax || ofPartition >= share;
      if (isFull) break;
    }
  } finally {
    silence.abort();
    finished.abort();
    // Closing the consumer requeues unsettled messages, so first settle everything that was
    // printed.
    try {
      await Promise.race([printer.finish(), grace]);
    } finally {
      await Promise.race([consumer.close(), grace]);
    }
  }

  if (watch.hasTimedOut) {
    // The cluster is not responding, so do not wait for a graceful close.
    await client.close({ timeoutMs: 1 });
    throw new CommandError(
      `${watch.problem} for ${formatMs(outageTimeoutMs)}: omit --timeout to keep waiting` +
        (taken === 0 ? "" : ". The last printed messages may be redelivered"),
      ExitCode.unreachable,
    );
  }
  if (printer.settling > 0) {
    const messages = formatMany(printer.settling, "message");
    terminal.stderr.line(
      `flowmq: ${messages} printed but not confirmed by the cluster: they may be redelivered`,
    );
  }
  if (unsettled.failure !== undefined) {
    const { line, exitCode } = describeError(unsettled.failure);
    throw new CommandError(`some messages may be redelivered: ${line}`, exitCode);
  }
  if (unsettled.late > 0) {
    terminal.stderr.line(
      `${formatMany(unsettled.late, "message")} took longer to write than the lease and may be ` +
        "redelivered: lower --prefetch",
    );
  }
  if (values.noAck && isFull && taken !== values.count || blocked > 0) {
    throw new CommandError(
      `stopped after ${formatMany(taken, "message")}, the most that can be leased without ` +
        "acking: list all with flowmq queue peek",
    );
  }
  if (values.noWait && !isFull) await explainLeftovers(client, queueName, terminal);
  const short = values.count !== undefined && taken < values.count;
  if (terminal.interrupted.aborted && short) return ExitCode.interrupted;
  return values.failEmpty && taken === 0 ? ExitCode.nothingCame : ExitCode.ok;
}

export const sub = clusterCommand({
  name: "sub",
  summary: "Consume messages: print them, run a command, or post them to a URL",
  synonyms: ["subscribe", "consume", "receive", "get", "pull", "read", "recv"],
  description: [
    "Prints each body and a newline until Ctrl-C, and acks each message when it is written. " +
    "Several subs on one queue share its messages round-robin. To process messages at least " +
    "once, use --exec. If stdout is a pipe, sub needs --count 1, --ack or --no-ack. " +
    "It exits with 1 if the reader closes the pipe before a message is written.",
    "If messages are waiting but none is delivered, the command explains why on stderr, for " +
    "example because the queue is paused or other consumers have leased them all. If no node " +
    "responds or the cluster has no leader, it reports the outage and resumes afterward. " +
    "With --timeout or FLOWMQ_TIMEOUT, it exits with 3 after that time instead.",
    "With --exec, the shell runs a command for each message, with the body as its stdin. The queue is created if it " +
    "does not exist. Exit code 0 acks the message. Any other exit code is a failed attempt, with the end of stderr " +
    "as its reason: the message is retried, and dead-lettered after too many attempts. The command's environment has " +
    "MESSAGE_ID, MESSAGE_JOB_ID, MESSAGE_BATCH_ID, MESSAGE_KEY, MESSAGE_TOPIC, MESSAGE_ROUTING_KEY, MESSAGE_QUEUE, MESSAGE_DELIVERY_COUNT, MESSAGE_LAST_ATTEMPT (true or " +
    "false), MESSAGE_PUBLISHED_AT and MESSAGE_HEADERS (JSON); MESSAGE_HEADER_CONTENT_TYPE is the header " +
    "content-type. Its stdout is the job's result, or the reply to a request.",
    "A message is acked only after its command's stdout is written. If that fails, for example on a full disk or a " +
    "closed pipe, the message is released and sub exits with 1.",
    "After Ctrl-C or SIGTERM, running commands have the time of --grace to finish. Then they get SIGTERM, their " +
    "messages are released whatever their exit code, and sub exits with 130. --count only limits how many commands " +
    "start: they run to completion.",
    "With --count or --no-wait, the exit code is 1 unless the last attempt of every job succeeded.",
    "With --post, each message is the body of an HTTP POST request, signed as Standard Webhooks specifies if a " +
    "secret is set. A 2xx response acks the message, and its body is the job's result. 429, or any error with Retry-After, releases it with a delay. " +
    "Other statuses, redirects, network errors and timeouts are failed attempts. Requests slow down while the " +
    "endpoint is unreachable or overloaded. Shutdown works as with --exec.",
    "With --json, each line is an object with queue, partition, offset, key, headers, " +
    "options, body, deliveryCount and publishedAt. A body that is not UTF-8 is in bodyBase64 " +
    "instead. A message from a topic also has topic and routingKey. flowmq pub --from-json reads this format. On a terminal, control characters in " +
    "bodies are escaped.",
  ],
  positionals: [queueArgument],
  flags,
  examples: {
    "flowmq sub logs": "Print messages as they arrive.",
    "flowmq sub mails --exec ./send_mail.sh --concurrency 5":
      "Run a worker. Failed messages are retried.",
    "flowmq sub prices --exec ./price.sh": "Run a worker that replies to flowmq request.",
    "flowmq sub jobs --post https://example.com/jobs --post-secret-file webhook.secret":
      "Push messages to an HTTP endpoint, with signed requests.",
    "flowmq sub logs --json --ack | jq .headers": "Consume messages, and print only their headers.",
    "flowmq sub jobs --count 1 --no-wait": "Consume one message, if any is ready.",
    "while job=$(flowmq sub jobs --count 1 --no-wait --fail-empty); do …; done":
      "Process messages one by one until none is ready.",
    "flowmq sub images --count 1 --raw > photo.png": "Save one message to a file.",
    "flowmq sub jobs --no-ack --no-wait": "Print the ready messages, then requeue them.",
    "flowmq sub jobs --partitions 0,2": "Consume from two partitions.",
    "flowmq sub jobs --count 1 --reject 'no such user'":
      "Dead-letter a message that cannot be processed.",
  },

  answer({ flags: values, positionals: [name], given }, withCluster, terminal) {
    checkMutuallyExclusive({ "--raw": values.raw, "--json": values.json });
    const worker = workerOptions(values, given);
    // A consumer waits out an outage indefinitely, unless a timeout is set explicitly by flag or
    // variable.
    const outageTimeoutMs = given.has("timeout") ? values.timeout : Infinity;
    if (worker === undefined) {
      const settle = settlerOf(values, terminal);
      return withCluster((client) =>
        print(client, name!, values, settle, outageTimeoutMs, terminal)
      );
    }
    const { exec, post, jobTimeout } = values;
    const endpoint = post === undefined ? undefined : endpointOf(post, values, given, terminal);
    return withCluster(async (client) => {
      using poster = endpoint &&
        new PostHandler(client, endpoint, jobTimeout ?? postTimeoutMsDefault, terminal);
      const handler = poster ?? shellHandler(exec!, jobTimeout, terminal);
      return await runQueueWorker(client, name!, handler, worker, outageTimeoutMs, terminal);
    }, { ownsShutdown: true });
  },
});
