/**
 * Runs a node in this process until it is stopped. A new node may have to join its cluster first.
 *
 * @module
 */

import {
  CLIENTS_MAX,
  connectionsMax,
  memoryLimitOf,
  type NodeConfig,
} from "../../server/broker/common/config.ts";
import { memoryBudgets, shardMemoryWarning } from "../../server/broker/common/memory_budgets.ts";
import {
  advertisedAddress,
  advertisesDialedAddress,
} from "../../server/broker/connections/advertise.ts";
import {
  ListenError,
  type Logger,
  RestartError,
  type RunningNode,
  startNode,
} from "../../server/broker/mod.ts";
import { listenOn } from "../../server/broker/common/listen_error.ts";
import { version } from "../../format/release/version.ts";
import { formatAddress, isWildcard, parseAddress } from "../../lib/runtime/address.ts";
import { HEAP_MIB_MAX } from "../../lib/runtime/platforms/deno_heap.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import type { Listener, NodeRuntime } from "../../lib/runtime/runtime.ts";
import { NoUsersError } from "../../server/broker/node/admins.ts";
import { joinCluster, JoinRefusedError } from "../../server/broker/node/join.ts";
import type { AmqpServer } from "../../server/ports/amqp/mod.ts";
import { LeftOutNodeError, RemovedNodeError } from "../../storage/files/errors.ts";
import { type DataDirectoryMeta, readMeta } from "../../storage/mod.ts";
import { DivergedNodeError } from "../../server/broker/replication/divergence.ts";
import { SecondClusterError } from "../../server/broker/cluster/bootstrap_guard.ts";
import { DuplicateNodeError } from "../../server/broker/peers/duplicates.ts";
import type { NodeAddressing } from "./node_addressing.ts";
import { describeError } from "../terminal/describe_error.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../terminal/failures.ts";
import { type AmqpSettings, openAmqpPort } from "../ports/amqp_port.ts";
import { HttpPort, type HttpSettings } from "../ports/http_port.ts";
import { hostsOf, isValidForHost } from "./certificates.ts";
import { listenFailure } from "./listen_failure.ts";
import { nodePorts, type PortSettings } from "./node_ports.ts";
import type { NodePort } from "../../server/broker/listeners/port_security.ts";
import { heapFlag } from "../../lib/runtime/platforms/v8_flags.ts";
import { openFilesWanted } from "./open_files.ts";
import { formatReadyLine } from "./ready_line.ts";
import type { StderrLogger } from "./stderr_logger.ts";
import { aborted, sleep } from "../terminal/waiting.ts";
import { allChecksPass, liveness } from "../../server/ports/http/health/readiness.ts";

export { RaftTrace } from "../../server/broker/mod.ts";

/** Returns the metadata of a data directory, or `undefined` if it belongs to no cluster yet. */
export function readNodeMeta(path: string): DataDirectoryMeta | undefined {
  try {
    const meta = readMeta(denoNodeRuntime().files, path);
    return meta === undefined || meta.clusterId === null ? undefined : meta;
  } catch {
    // The node reports the error when it opens the directory.
    return undefined;
  }
}

/** The credentials with which a node joins. */
interface JoinCredentials extends Pick<NodeConfig, "tls" | "peerTls" | "peerSecret" | "log"> {
  /** The login from the join token. */
  readonly login: string | undefined;
}

/**
 * Joins the cluster and obtains a node ID. Returns false if the node was stopped first.
 *
 * @throws {CommandError} If the cluster rejects the node.
 */
export async function joinNode(
  values: Omit<PortSettings, "peerListen"> & {
    readonly data: string;
    readonly join?: readonly string[] | undefined;
  },
  { cluster, peerListen }: NodeAddressing,
  access: JoinCredentials,
  ended: AbortSignal,
): Promise<boolean> {
  const { data: dataDirectory, join = [] } = values;
  const members = join.map(parseAddress);
  const [{ peerAddress }] = cluster as [NodeAddressing["cluster"][number]];
  await checkBeforeJoin(nodePorts({ ...values, peerListen }), peerAddress.hostname, access);
  try {
    await joinCluster({ dataDirectory, members, peerAddress, ...access }, denoNodeRuntime(), ended);
    return true;
  } catch (error) {
    if (ended.aborted) return false;
    if (!(error instanceof JoinRefusedError)) throw error;
    throw new CommandError(
      `the cluster rejected this node's join request: ${error.message}`,
      ExitCode.refused,
      { cause: error },
    );
  }
}

/**
 * Checks that a new node can run before it requests an ID, so that a local mistake leaves no trace
 * in the cluster.
 *
 * @param targets The addresses that the node will listen on.
 * @param host The host by which its peers will dial it.
 * @throws {CommandError} If an address is taken, or the certificate is for another host.
 */
async function checkBeforeJoin(
  targets: readonly NodePort[],
  host: string,
  { peerTls }: Pick<NodeConfig, "peerTls">,
): Promise<void> {
  const cert = peerTls?.current.cert;
  if (cert !== undefined && !await isValidForHost(cert, host)) {
    throw new UsageError(
      `the certificate of this node is for ${
        (await hostsOf(cert)).join(", ")
      }, but its peers will dial ${host}. ` +
        `Create a join token for that host (flowmq secure join-token ${host}), or correct --listen and --peer`,
    );
  }
  const runtime = denoNodeRuntime();
  // Bind all addresses at once, because they may collide with each other.
  const listeners: Listener[] = [];
  try {
    for (const { address } of targets) listeners.push(listenOn(runtime, address));
  } catch (error) {
    throw error instanceof ListenError ? listenFailure(error, targets) : error;
  } finally {
    for (const listener of listeners) listener.close();
  }
}

interface ServeContext {
  /** Aborted to stop the node. */
  readonly ended: AbortSignal;
  readonly log: StderrLogger;
  readonly http: HttpSettings;
  readonly amqp: AmqpSettings;
  /**
   * Receives the ready line (`ready_line.ts`) after the start, and after each automatic restart.
   */
  readonly ready: (line: string) => void;
  /** Whether a person reads the ready line. Programs parse it, so they get no further lines. */
  readonly isInteractive?: boolean;
  /** Notified while the node is healthy. */
  readonly watchdog?: Watchdog;
}

/**
 * Runs a node until `context.ended` is aborted. After losing a replica, the node restarts and
 * repairs or rebuilds it from its peers.
 */
export async function serveNode(config: NodeConfig, context: ServeContext): Promise<ExitCode> {
  const { log } = context;
  const runtime = denoNodeRuntime();
  for (;;) {
    const started = await start(config, runtime, context);
    if (started === undefined) return ExitCode.ok;
    const { node } = started;
    warnIfHeapLimitLow(config, runtime, log);
    const failure = await runUntilStopped(started, config, context);
    if (failure === undefined) {
      log.info("stopped");
      return ExitCode.ok;
    }
    if (failure instanceof RemovedNodeError) {
      if (failure instanceof LeftOutNodeError) {
        log.error(`Stopping: ${describeError(failure).line}`);
      } else log.info("This node was removed from the cluster. Stopping");
      await node.stop();
      return ExitCode.ok;
    }
    if (failure instanceof NoUsersError) throw new UsageError(failure.message);
    if (isIdentityConflict(failure)) throw identityFailure(failure);
    if (!(failure instanceof RestartError)) {
      // Memory and disk may have diverged, so skip the graceful stop, which would write more.
      throw new CommandError(
        `node ${config.nodeId} had to stop: ${describeError(failure).line}`,
        ExitCode.failed,
        { cause: failure },
      );
    }
    log.error(
      `restarting to ${
        failure.name === "ReplicaLostError" ? "rebuild a lost" : "repair a corrupt"
      } replica`,
      { reason: failure.message },
    );
    await node.stop();
  }
}

interface StartedNode {
  readonly node: RunningNode;
  readonly http: HttpPort;
  readonly amqp: AmqpServer | undefined;
}

/** Waits for the node to stop. Returns its failure, or `undefined` after a requested stop. */
async function runUntilStopped(
  { node, http, amqp }: StartedNode,
  { nodeId, dataDirectory }: NodeConfig,
  { ended, log, ready, isInteractive }: ServeContext,
): Promise<Error | undefined> {
  const stopped = Promise.race([aborted(ended).then(() => undefined), node.failed]);
  const isServing = await Promise.race([node.whenServing().then(() => true), stopped]);
  if (isServing === true) {
    if (http.isOffByDefault) {
      log.info(
        "No dashboard or client URL, because --listen is not on port 7400: add --http ADDRESS",
      );
    }
    ready(formatReadyLine({
      version,
      nodeId,
      clientAddress: formatAddress(node.clientAddress),
      peerAddress: formatAddress(node.peerAddress),
      dataDirectory,
    }, isInteractive ? await http.urls() : undefined));
  }
  const failure = await stopped;
  if (failure === undefined) log.info("stopping");
  await Promise.all([http.close(), amqp?.close()]);
  if (failure !== undefined) return failure;
  await node.stop();
  // Report a failure that occurred during the stop, such as a disk error.
  return await Promise.race([node.failed, Promise.resolve(undefined)]);
}

/** Starts the node. Returns `undefined` if it was interrupted while waiting for its peers. */
async function start(
  config: NodeConfig,
  runtime: NodeRuntime,
  context: ServeContext,
): Promise<StartedNode | undefined> {
  const { ended: interrupted, log, watchdog } = context;
  let amqp: AmqpServer | undefined;
  const measureAmqp = () => amqp?.measure();
  const http = new HttpPort(runtime, { ...config, log }, { ...context.http, measureAmqp });
  try {
    const node = await startNode(config, runtime, interrupted, async (node) => {
      if (watchdog !== undefined) void runWatchdog(node, watchdog, interrupted);
      await http.open(node);
    });
    try {
      amqp = await openAmqpPort(node, runtime, { ...config, log }, context.amqp);
    } catch (error) {
      await node.stop();
      throw error;
    }
    logAdvertisedAddress(config, node);
    warnIfFileLimitLow(node.shardCount, runtime, config.log);
    const lack = shardMemoryWarning(
      node.shardCount,
      memoryLimitOf(config, runtime),
      config.threads,
    );
    if (lack !== undefined) config.log?.warn(lack);
    // Compiling the program and replaying the logs leave megabytes of freed memory.
    runtime.giveBackMemory?.();
    return { node, http, amqp };
  } catch (error) {
    await http.close();
    if (interrupted.aborted) return undefined;
    if (isIdentityConflict(error)) throw identityFailure(error);
    if (!(error instanceof ListenError)) throw error;
    const ports = nodePorts({
      ...config,
      http: context.http.listen,
      amqp: context.amqp.listen,
      amqpPlaintext: context.amqp.listenPlaintext,
    });
    throw listenFailure(error, ports);
  }
}

function isIdentityConflict(
  error: unknown,
): error is DuplicateNodeError | SecondClusterError | DivergedNodeError {
  return error instanceof DuplicateNodeError || error instanceof SecondClusterError ||
    error instanceof DivergedNodeError;
}

function identityFailure(cause: Error): CommandError {
  return new CommandError(cause.message, ExitCode.dataDirectory, { cause });
}

/** Warns when the limit on open files is too low for all the clients that a node can serve. */
function warnIfFileLimitLow(shards: number, { openFilesMax }: NodeRuntime, log?: Logger): void {
  const clients = connectionsMax(shards, openFilesMax);
  if (clients >= CLIENTS_MAX) return;
  log?.warn(
    `Accepting at most ${clients} clients, because the open file limit is ${openFilesMax}: raise ` +
      `the hard limit with ulimit -Hn ${openFilesWanted}, or LimitNOFILE=${openFilesWanted} in ` +
      "the systemd unit",
  );
}

function warnIfHeapLimitLow(config: NodeConfig, runtime: NodeRuntime, log: Logger): void {
  const budgetMiB = (heapBytes?: number): number =>
    Math.floor(
      memoryBudgets(memoryLimitOf(config, runtime), config.threads, heapBytes).stateBytes / 2 ** 20,
    );
  const [actual, wanted] = [budgetMiB(runtime.heapBytesMax?.()), budgetMiB(HEAP_MIB_MAX * 2 ** 20)];
  if (actual >= wanted) return;
  log.warn(
    `V8's heap limit lowers the memory for queues from ${wanted} MiB to ${actual} MiB: use the ` +
      `flowmq executable, or run Deno with --v8-flags=${heapFlag}`,
  );
}

/** Logs the address to which other nodes redirect clients, if the user did not set one. */
function logAdvertisedAddress(config: NodeConfig, node: RunningNode): void {
  const { advertise, cluster, log } = config;
  if (advertise !== undefined && isWildcard(advertise)) {
    log?.warn(
      `Ignoring --advertise ${formatAddress(advertise)}: clients cannot connect to a wildcard ` +
        "address",
    );
  }
  if (cluster.length === 1 || !advertisesDialedAddress(config, node.clientAddress)) return;
  const address = formatAddress(advertisedAddress(config, node.clientAddress));
  log?.info(`Advertising ${address} to clients: set another address with --advertise`);
}

interface Watchdog {
  readonly intervalMs: number;
  readonly ping: () => void;
}

/**
 * Pings the watchdog after each passing liveness check, until the node fails or `ended` is aborted.
 * If the pings stop, the service manager restarts the node.
 */
async function runWatchdog(
  node: RunningNode,
  { intervalMs: everyMs, ping: tell }: Watchdog,
  ended: AbortSignal,
): Promise<void> {
  const failed = new AbortController();
  void node.failed.then(() => failed.abort());
  const stopped = AbortSignal.any([ended, failed.signal]);
  while (!stopped.aborted) {
    if (allChecksPass(await liveness(node))) tell();
    await sleep(everyMs, stopped);
  }
}
