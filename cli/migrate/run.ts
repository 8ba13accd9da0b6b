/**
 * The work of `flowmq migrate`: connects, checks, moves and reports.
 *
 * @module
 */

import { ReplyCode } from "../../server/ports/amqp/codec/mod.ts";
import { MIGRATION_LOGIN } from "../../server/ports/amqp/common/shovel.ts";
import { denoClientRuntime } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import { forEachConcurrently, repeat } from "../../lib/runtime/waiting.ts";
import { placeIn, readInput } from "../commands/cluster/definitions_input.ts";
import { rabbitMqAccessOf } from "../definitions/rabbitmq/access.ts";
import { isManagementUrl, openManagementApi } from "../definitions/rabbitmq/management_api.ts";
import { credentialsOf } from "../messages/cluster_client.ts";
import type { CommandOutput } from "../terminal/command_output.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../terminal/failures.ts";
import { ProgressLine } from "../terminal/progress.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { interruptGrace } from "../terminal/waiting.ts";
import { Broker } from "./broker.ts";
import { type BrokerUrl, parseBrokerUrl } from "./broker_url.ts";
import { type CensusOptions, type Remainder, takeCensus, unknownRemainder } from "./census.ts";
import { type CheckedQueue, checkQueue } from "./checks.ts";
import { checkCluster, checkVisibility } from "./completeness.ts";
import { declareExclusive } from "./dialect.ts";
import type { MigrateFlags } from "./flags.ts";
import { flowMq, listQueues } from "./flowmq_dialect.ts";
import { BrokerError } from "./link.ts";
import { CONCURRENCY, Migration } from "./migration.ts";
import { QueueListing } from "./queue_listing.ts";
import { type Brokers, QueueMove } from "./queue_move.ts";
import { checkReport, isBlocker, moveReport, noteLines, progressText } from "./report.ts";
import { type Inventory, selectQueues } from "./selection.ts";

/** Added to the usual time that a command has after Ctrl-C, for the last confirms and counts. */
const EXTRA_GRACE_MS = 16_000;

const LOCK_QUEUE = "flowmq.migrate.lock";

const NO_API_NOTE = "note: without the management API, this cannot check that the list of queues " +
  "is complete, nor count the messages that a client holds after basic.cancel or basic.get, or " +
  "that a quorum queue holds back: disconnect the old consumers first";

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
  const { definitions = "", timeout: timeoutMs, acceptLoss } = flags;
  const { interrupted: signal, clock = denoClientRuntime().clock } = terminal;
  using api = isManagementUrl(definitions)
    ? openManagementApi(definitions, rabbitMqAccessOf(flags), abandoned.signal, timeoutMs)
    : undefined;
  const selection = { ...flags, vhost };
  const common = { ...brokers, clock, timeoutMs, signal, acceptLoss };
  const checked: CheckedQueue[] = [];
  let listing: QueueListing | undefined;
  let inventory: Inventory;
  try {
    await identify(brokers);
    inventory = await inventoryOf(source, vhost, flags, terminal);
    const queues = selectQueues(inventory, selection);
    if (queues.length === 0) {
      const place = vhost === undefined ? "" : ` in virtual host ${JSON.stringify(vhost)}`;
      throw new CommandError(`there is no queue to move${place}`, ExitCode.notFound);
    }
    if (source.dialect === flowMq) await checkVisibility(source, selection);
    else if (api === undefined) terminal.stderr.line(NO_API_NOTE);
    else await checkCluster(source, api, listing = new QueueListing(api, clock), queues[0]!.vhost);
    await forEachConcurrently(CONCURRENCY, [...queues.entries()], async ([at, queue]) => {
      if (!terminal.interrupted.aborted) checked[at] = await checkQueue(queue, brokers);
    });
    if (flags.dryRun && !signal.aborted) await countForDryRun(checked, { ...common, listing });
    signal.throwIfAborted();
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
  const options = { ...common, listing };
  const moves = checked.filter(({ moves }) => moves)
    .map(({ queue, messages }) => new QueueMove(queue, options, messages));
  await move(moves, flags, terminal);
  const remainders = await takeCensus(moves.map(({ queue }) => queue), options);
  // Applications may have created queues meanwhile. Ctrl-C ends `--follow`, but not this check.
  let unlisted: Remainder | undefined;
  try {
    const again = { ...terminal, interrupted: abandoned.signal };
    const current = await currentInventory(inventory, source, vhost, flags, again);
    const known = new Set(checked.map(({ queue }) => queue.label));
    const added = selectQueues(current, selection)
      .filter(({ label, isTemporary }) => !known.has(label) && !isTemporary);
    for (const [queue, remainder] of await takeCensus(added, options)) {
      remainders.set(queue, remainder);
      moves.push(new QueueMove(queue, options, 0));
      await moves.at(-1)!.stop();
    }
  } catch (error) {
    unlisted = unknownRemainder(`the queues cannot be listed again: ${messageOf(error)}`, false);
  }
  for (const one of moves) {
    const remainder = remainders.get(one.queue)!;
    one.apply({ kind: "counted", remainder: remainder.kind === "empty" && unlisted || remainder });
  }
  return moveReport(moves.map(({ state }) => state), brokers, signal.aborted);
}

/** Replaces each count of 0, which proves nothing, by the result of a census. */
async function countForDryRun(checked: CheckedQueue[], options: CensusOptions): Promise<void> {
  const doubtful = checked.filter(({ moves, messages }) => moves && messages === 0);
  const remainders = await takeCensus(doubtful.map(({ queue }) => queue), options);
  for (const [at, one] of checked.entries()) {
    const remainder = remainders.get(one.queue);
    if (remainder?.kind === "left") checked[at] = { ...one, messages: remainder.messages };
    if (remainder?.kind === "unknown") checked[at] = { ...one, problem: remainder.reason };
  }
}

/**
 * Two runs would reorder a queue's messages, or move them in a circle. The lock is an exclusive
 * queue, which ends with its connection. A user who may not create it runs without.
 */
async function lockOut(broker: Broker): Promise<void> {
  try {
    await declareExclusive(await broker.acquire("/"), LOCK_QUEUE);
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

/** Adds the source's present queues. The earlier ones stay, because a flag may name only those. */
async function currentInventory(
  earlier: Inventory,
  ...[source, vhost, flags, terminal]: Parameters<typeof inventoryOf>
): Promise<Inventory> {
  if (earlier.flowMq !== undefined) {
    const names = await source.withLink(vhost ?? "/", listQueues);
    return { ...earlier, flowMq: [...earlier.flowMq, ...names] };
  }
  if (!isManagementUrl(flags.definitions ?? "")) return earlier;
  const current = await inventoryOf(source, vhost, flags, terminal);
  return { ...current, rabbitMq: [...earlier.rabbitMq, ...current.rabbitMq] };
}

async function move(
  moves: readonly QueueMove[],
  { follow, timeout: timeoutMs }: MigrateFlags,
  { stderr, interrupted: signal, clock = denoClientRuntime().clock }: Terminal,
): Promise<void> {
  const currentText = (): string => progressText(moves.map(({ state }) => state), follow);
  using progress = new ProgressLine(stderr);
  let last = "";
  const stopProgress = repeat(clock, stderr.isTerminal ? PROGRESS_MS : PROGRESS_LINE_MS, () => {
    const text = currentText();
    if (stderr.isTerminal) progress.update(() => text);
    else if (text !== last) progress.print(last = text);
  });
  if (follow) progress.print(last = currentText());
  try {
    await new Migration(moves, {
      clock,
      follow,
      timeoutMs,
      signal,
      onWait: ({ queue, state }) => progress.print(`${queue.label} waits: ${state.obstacle?.text}`),
      onStop: ({ queue, state }) =>
        follow && progress.print(`${queue.label} has stopped: ${state.problem}`),
    }).run();
  } finally {
    stopProgress();
  }
}
