/**
 * The work of `flowmq migrate`: connects, checks, moves and reports.
 *
 * @module
 */

import { EMPTY_TABLE, ReplyCode } from "../../server/ports/amqp/codec/mod.ts";
import { MIGRATION_LOGIN } from "../../server/ports/amqp/common/shovel.ts";
import { denoClientRuntime } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { forEachConcurrently, repeat } from "../../lib/runtime/waiting.ts";
import { placeIn, readInput } from "../commands/cluster/definitions_input.ts";
import { rabbitMqAccessOf } from "../definitions/rabbitmq/access.ts";
import {
  isManagementUrl,
  type ManagementApi,
  openManagementApi,
} from "../definitions/rabbitmq/management_api.ts";
import { credentialsOf } from "../messages/cluster_client.ts";
import type { CommandOutput } from "../terminal/command_output.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../terminal/failures.ts";
import { ProgressLine } from "../terminal/progress.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { interruptGrace } from "../terminal/waiting.ts";
import { Broker } from "./broker.ts";
import { type BrokerUrl, parseBrokerUrl } from "./broker_url.ts";
import { type CheckedQueue, checkQueue } from "./checks.ts";
import type { MigrateFlags } from "./flags.ts";
import { flowMq, listQueues } from "./flowmq_dialect.ts";
import { BrokerError } from "./link.ts";
import { CONCURRENCY, Migration } from "./migration.ts";
import { type Brokers, QueueMove } from "./queue_move.ts";
import { checkReport, isBlocker, moveReport, noteLines, progressText } from "./report.ts";
import { type Inventory, selectQueues } from "./selection.ts";
import { UnackedCounts } from "./unacked.ts";

/** Added to the usual time that a command has after Ctrl-C, for the last confirms and counts. */
const EXTRA_GRACE_MS = 6_000;

const LOCK_QUEUE = "flowmq.migrate.lock";

const UNACKED_NOTE = "note: without the management API, messages that a client holds after " +
  "basic.cancel or basic.get are not counted: disconnect the old consumers first";

const PROGRESS_MS = 250;

/** Without a terminal, a line of progress is printed this often. */
const PROGRESS_LINE_MS = 10_000;

export async function runMigration(
  [from, to]: readonly string[],
  flags: MigrateFlags,
  terminal: Terminal,
): Promise<CommandOutput> {
  const urls = [parseBrokerUrl(from!, "FROM"), parseBrokerUrl(to!, "TO")] as const;
  const vhost = urls[0].vhost ?? urls[1].vhost;
  if (vhost !== (urls[1].vhost ?? vhost)) {
    throw new UsageError("FROM and TO name different virtual hosts: a queue keeps its own");
  }
  const abandoned = new AbortController();
  using grace = interruptGrace(terminal, EXTRA_GRACE_MS);
  void grace.expired.then(() => abandoned.abort());
  await using source = brokerAt(urls[0], flags, terminal, abandoned.signal);
  await using target = brokerAt(urls[1], flags, terminal, abandoned.signal);
  const brokers = { source, target };
  const checked: CheckedQueue[] = [];
  try {
    await identify(brokers);
    const queues = selectQueues(await inventoryOf(source, vhost, flags, terminal), {
      ...flags,
      vhost,
    });
    if (queues.length === 0) {
      const place = vhost === undefined ? "" : ` in virtual host ${JSON.stringify(vhost)}`;
      throw new CommandError(`there is no queue to move${place}`, ExitCode.notFound);
    }
    await forEachConcurrently(CONCURRENCY, [...queues.entries()], async ([at, queue]) => {
      if (!terminal.interrupted.aborted) checked[at] = await checkQueue(queue, brokers);
    });
    terminal.interrupted.throwIfAborted();
  } catch (cause) {
    if (terminal.interrupted.aborted) {
      throw new CommandError("interrupted: nothing was moved", ExitCode.interrupted, { cause });
    }
    if (!(cause instanceof BrokerError)) throw cause;
    const exitCode = cause.isTransient ? ExitCode.unreachable : ExitCode.refused;
    throw new CommandError(`${cause.message}; nothing was moved`, exitCode, { cause });
  }
  if (flags.dryRun || checked.some((one) => isBlocker(one, flags.acceptLoss))) {
    return checkReport(checked, brokers, flags);
  }
  await lockOut(target.dialect === flowMq ? target : source);
  for (const line of noteLines(checked)) terminal.stderr.line(line);
  const { definitions = "" } = flags;
  using api = source.dialect !== flowMq && isManagementUrl(definitions)
    ? openManagementApi(definitions, rabbitMqAccessOf(flags), abandoned.signal, flags.timeout)
    : undefined;
  if (source.dialect !== flowMq && api === undefined) terminal.stderr.line(UNACKED_NOTE);
  const moves = await move(checked.filter(({ moves }) => moves), brokers, api, flags, terminal);
  return moveReport(moves, brokers, terminal.interrupted.aborted);
}

/**
 * Two runs would reorder a queue's messages, or move them in a circle. The lock is an exclusive queue,
 * which ends with its connection. A user who may not create it runs without.
 */
async function lockOut(broker: Broker): Promise<void> {
  try {
    const flags = { passive: false, durable: false, exclusive: true, autoDelete: false };
    const method = { queue: LOCK_QUEUE, ...flags, noWait: false, arguments: EMPTY_TABLE };
    await (await broker.acquire("/")).call(
      { kind: "queue.declare", ...method },
      "queue.declare-ok",
    );
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error;
    if (error.code !== ReplyCode.RESOURCE_LOCKED) return;
    throw new CommandError(
      "another flowmq migrate is running: stop it, or wait for it",
      ExitCode.refused,
    );
  }
}

function brokerAt(
  url: BrokerUrl,
  flags: MigrateFlags,
  { clock }: Terminal,
  signal: AbortSignal,
): Broker {
  const runtime = denoClientRuntime();
  const { token = "", tls } = credentialsOf(flags);
  const { passwordOf, caCerts } = rabbitMqAccessOf(flags);
  return new Broker(url, {
    dialer: url.usesTls
      ? runtime.tlsDialer!({ ...tls, caCerts: [...tls?.caCerts ?? [], ...caCerts] })
      : runtime.dialer,
    clock: clock ?? runtime.clock,
    timeoutMs: flags.timeout,
    signal,
    credentialsOf: (dialect, user = "guest") =>
      dialect === flowMq
        ? { user: MIGRATION_LOGIN, password: token }
        : { user, password: passwordOf(user) },
  });
}

async function identify({ source, target }: Brokers): Promise<void> {
  const [from, to] = [await source.identify(), await target.identify()];
  if (from.dialect !== to.dialect || from.dialect === flowMq && from.cluster !== to.cluster) return;
  throw new UsageError(
    `FROM and TO are both ${from.dialect === flowMq ? "the same FlowMQ cluster" : "RabbitMQ"}: ` +
      "check the addresses",
  );
}

async function inventoryOf(
  source: Broker,
  vhost: string | undefined,
  flags: MigrateFlags,
  terminal: Terminal,
): Promise<Inventory> {
  const names = source.dialect === flowMq
    ? await source.withLink(vhost ?? "/", listQueues)
    : undefined;
  if (flags.definitions === undefined) {
    if (names !== undefined || flags.queue.length > 0) {
      return { rabbitMq: [], virtualHosts: [], flowMq: names };
    }
    throw new UsageError(
      "AMQP cannot list RabbitMQ's queues: pass --definitions http://USER@HOST:15672, or --queue NAME",
    );
  }
  const options = { rabbitMq: () => rabbitMqAccessOf(flags) };
  const input = await readInput(flags.definitions, options, terminal);
  const [problem] = input.problems;
  if (problem !== undefined) throw new UsageError(`${placeIn(input, problem)}: ${problem.message}`);
  if (input.rabbitMqQueues === undefined) {
    throw new UsageError(`${input.name} is not an export of RabbitMQ: pass that as --definitions`);
  }
  if (names === undefined && !isManagementUrl(flags.definitions)) {
    terminal.stderr.line(
      `note: only the queues in ${input.name} are checked: export it again if it is old`,
    );
  }
  const { virtualHosts } = input.definitions.imported!;
  return { rabbitMq: input.rabbitMqQueues, virtualHosts, flowMq: names };
}

async function move(
  queues: readonly CheckedQueue[],
  brokers: Brokers,
  api: ManagementApi | undefined,
  { acceptLoss, follow, timeout: timeoutMs }: MigrateFlags,
  { stderr, interrupted: signal, clock = denoClientRuntime().clock }: Terminal,
): Promise<QueueMove[]> {
  const options = { ...brokers, clock, acceptLoss, unacked: api && new UnackedCounts(api, clock) };
  const moves = queues.map(({ queue, messages }) =>
    Object.assign(new QueueMove(queue, options), { left: messages })
  );
  using progress = new ProgressLine(stderr);
  const print = (line: string): void => {
    progress.clear();
    stderr.line(line);
  };
  let last = "";
  const stopProgress = repeat(clock, stderr.isTerminal ? PROGRESS_MS : PROGRESS_LINE_MS, () => {
    const text = progressText(moves, follow);
    if (stderr.isTerminal) progress.update(() => text);
    else if (text !== last) print(last = text);
  });
  if (follow) print(last = progressText(moves, follow));
  try {
    await new Migration(moves, {
      clock,
      follow,
      timeoutMs,
      signal,
      onWait: ({ queue, obstacle }) => print(`${queue.label} waits: ${obstacle}`),
      onStop: ({ queue, problem }) => follow && print(`${queue.label} has stopped: ${problem}`),
    }).run();
  } finally {
    stopProgress();
  }
  return moves;
}
