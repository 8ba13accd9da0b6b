/**
 * `flowmq serve`: runs one node.
 *
 * @module
 */

import {
  DEFAULT_SHARDS,
  MESSAGE_BYTES_MAX,
  type NodeConfig,
  SHARDS_MAX,
  THREADS_MAX,
} from "../../server/broker/common/config.ts";
import { NODE_ID_MAX } from "../../server/broker/common/replica_id.ts";
import { parseAddress } from "../../lib/runtime/address.ts";
import { forwardAborts } from "../../lib/runtime/abort_signals.ts";
import { findAdminRequest } from "../node/admin_file.ts";
import type { Arguments } from "../flags/arguments.ts";
import { defineCommand } from "../flags/command.ts";
import { configFlags, defaultClientAddress } from "../flags/common_arguments.ts";
import { withVariables } from "../flags/variables.ts";
import { logCrashes } from "../node/crashes.ts";
import { describeError, fileFailure, nameFileOnce } from "../terminal/describe_error.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { UsageError } from "../terminal/failures.ts";
import {
  addressFlag,
  choiceFlag,
  clusterFlag,
  type FlagValues,
  integerFlag,
  originsFlag,
  pathFlag,
  serversFlag,
  sizeFlag,
  switchFlag,
} from "../flags/flags.ts";
import { adoptCorrectedToken, joinCredential } from "../node/join_token.ts";
import { bootstrapDelayMs, resolveAddressing } from "../node/node_addressing.ts";
import { omitUndefined } from "../../lib/runtime/omit_undefined.ts";
import { keepFreedMemory, sendDatagram } from "../../lib/runtime/platforms/deno_libc.ts";
import { nodeSecurity, securityFlags } from "../node/node_security.ts";
import { unsecuredPortProblem } from "../node/node_ports.ts";
import { protectionOf } from "../../server/broker/listeners/port_security.ts";
import { raiseOpenFilesMax } from "../node/open_files.ts";
import { logFormats, logLevels, StderrLogger } from "../node/stderr_logger.ts";
import { plaintextAmqpProblem } from "../ports/amqp_addresses.ts";
import { safeLine } from "../terminal/safe_text.ts";
import type { Logger } from "../../server/broker/common/logger.ts";
import type { Output, Terminal } from "../terminal/terminal.ts";
import { TraceFile } from "../node/trace_file.ts";
import { MEMORY_LIMIT_MIN } from "../../server/broker/common/memory_budgets.ts";

/** Node settings, available as flags, as variables and in the `--config` file. */
export const nodeSettings = withVariables({
  data: pathFlag({
    valueName: "DIR",
    help: "The data directory, created if missing. Only one process can use it at a time.",
    default: "./flowmq-data",
  }),
  listen: addressFlag({
    help: "The address to listen on for clients. Port 0 picks a free port.",
    default: defaultClientAddress,
    allowPortZero: true,
  }),
  advertise: addressFlag({
    help: "The address at which remote clients reach this node, if it differs from --listen. " +
      "Other nodes redirect clients to it. If --listen is 0.0.0.0 or [::], the default " +
      "uses the host of this node's entry in --cluster.",
  }),
  http: addressFlag({
    help: "The address for the HTTP API, health checks and metrics. If the client port is " +
      "7400, the default is port 7401, provided that it is free.",
    allowPortZero: true,
  }),
  httpOrigin: originsFlag({
    help: "Allow cross-origin browser requests (CORS) from this origin.",
  }),
  httpBufferBytes: sizeFlag({
    help: "Total memory for HTTP requests and responses. Raised to at least 16 times " +
      "--message-bytes-max. The default is 64MiB, or less with little memory.",
    minimum: 1 << 20,
    maximum: 2 ** 36,
  }),
  httpAccessLog: switchFlag({ help: "Log each HTTP request." }),
  noHttp: switchFlag({ help: "Disable HTTP." }),
  amqp: addressFlag({
    help: "Serve AMQP 0-9-1 at this address, for programs written for RabbitMQ. It uses TLS if " +
      "the client port does. Its usual port is 5672, or 5671 with TLS.",
    allowPortZero: true,
  }),
  amqpPlaintext: addressFlag({
    help: "Serve AMQP without TLS at this address, also on a node with TLS. Passwords and " +
      "messages on it are not encrypted. It shares the limits of --amqp.",
    allowPortZero: true,
  }),
  amqpBufferBytes: sizeFlag({
    help: "Total memory for the buffers of AMQP connections. Raised to at least 16 times " +
      "--message-bytes-max. The default is 256MiB, or less with little memory.",
    minimum: 1 << 20,
    maximum: 2 ** 36,
  }),
  peer: addressFlag({
    help: "The address to listen on for peers. In a cluster, defaults to this node's own entry.",
    default: "127.0.0.1:7402",
    allowPortZero: true,
  }),
  node: integerFlag({
    help: "The number of this node in the cluster.",
    minimum: 1,
    maximum: NODE_ID_MAX,
    default: 1,
  }),
  cluster: clusterFlag({
    help: "The number and peer address of every node of a new cluster, identical on all " +
      "nodes. After bootstrap, it is used only for discovery. Without it, a new node " +
      "forms a single-node cluster.",
  }),
  join: serversFlag({
    help: "If the data directory is empty, join the cluster at this client address. The " +
      "cluster assigns the node's number, and the node never bootstraps a cluster of its " +
      "own.",
  }),
  joinTokenFile: pathFlag({
    help: "A file with the token for joining a secured cluster, from flowmq secure join-token.",
  }),
  trustPeers: switchFlag({
    help:
      "Let any node that has the peer secret join or leave without a token. For orchestrators; set it on all nodes.",
  }),
  shards: integerFlag({
    help: "Number of shards (Raft groups) in a new cluster, identical on all nodes. An " +
      "existing cluster ignores it: add shards with flowmq cluster edit.",
    minimum: 1,
    maximum: SHARDS_MAX,
    default: DEFAULT_SHARDS,
  }),
  threads: integerFlag({
    help: "Number of threads that run this node's shards, each with its own ports. More " +
      "threads than shards bring no benefit.",
    minimum: 1,
    maximum: THREADS_MAX,
    default: 1,
  }),
  messageBytesMax: sizeFlag({
    help:
      "Maximum message size, including key, headers and body. 17MiB admits bodies of 16MiB, RabbitMQ's default.",
    default: "1MiB",
    minimum: 1,
    maximum: MESSAGE_BYTES_MAX,
  }),
  segmentBytes: sizeFlag({
    help: "Maximum size of a log segment file. Segments are smaller while free space is short.",
    default: "64MiB",
    minimum: 4 << 10,
    maximum: 1 << 30,
  }),
  snapshotBytes: sizeFlag({
    help: "Bytes of log between snapshots. A node replays this part of the log when it " +
      "starts. With thousands of busy queues, the interval is up to four times as long.",
    default: "64MiB",
    minimum: 4 << 10,
    maximum: 1 << 30,
  }),
  diskReserveBytes: sizeFlag({
    help: "Disk space reserved for deliveries and acks. While a majority of the nodes has " +
      "less free space, publishes are rejected.",
    default: "64MiB",
    minimum: 0,
    maximum: 2 ** 40,
  }),
  memoryLimit: sizeFlag({
    help: "The memory that the node may use. As it fills, publishes to the largest queues wait. " +
      "The default is the limit of its container or service, or else the machine's memory.",
    minimum: MEMORY_LIMIT_MIN,
    maximum: 2 ** 44,
  }),
  holdUpgrade: switchFlag({
    help: "Keep a downgrade to the previous release possible during a rolling upgrade. " +
      "New features stay disabled until flowmq cluster upgrade finish. One node with this flag " +
      "is enough.",
  }),
  noAutoCreate: switchFlag({
    help: "Reject publishes to a missing queue instead of creating it. Use flowmq queue add.",
  }),
  ...securityFlags,
  insecure: switchFlag({
    help: "Allow ports beyond loopback without TLS or credentials, for a private network or " +
      "behind a proxy that ends TLS. With certificates and the peer secret, it makes TLS optional.",
  }),
  logFormat: choiceFlag(logFormats, {
    help: "The format of log lines on stderr.",
    default: "text",
  }),
  logLevel: choiceFlag(logLevels, {
    help: "The minimum level of log lines on stderr.",
    default: "info",
  }),
  raftTrace: pathFlag({
    help: "Append a JSON line for every Raft step to this file, for debugging.",
  }),
  stopWithStdin: switchFlag({
    help: "Stop when stdin closes, so that the node does not outlive the program that started it.",
  }),
});

const flags = { ...nodeSettings, ...configFlags };

/**
 * Returns a signal that aborts on Ctrl-C, on SIGTERM and, with `--stop-with-stdin`, at the end of
 * stdin.
 */
function shutdownSignal(values: FlagValues<typeof flags>, terminal: Terminal): AbortSignal {
  if (!values.stopWithStdin) return terminal.interrupted;
  const shutdown = new AbortController();
  forwardAborts(shutdown, terminal.interrupted);
  // A read error counts as the end of stdin.
  void terminal.stdin.pipeTo(new WritableStream()).catch(() => {}).then(() => shutdown.abort());
  return shutdown.signal;
}

/** @param nodeId Returns the node ID, or 0 until one is assigned. */
function loggerFor(
  values: FlagValues<typeof flags>,
  terminal: Terminal,
  nodeId: () => number = () => values.node,
): StderrLogger {
  return new StderrLogger({
    format: values.logFormat,
    level: values.logLevel,
    get fields() {
      const node = nodeId();
      return node === 0 ? {} : { node };
    },
    now: () => Date.now(),
    write: (line) => writeLines(terminal.stderr, [line]),
    writeAll: (lines) => writeLines(terminal.stderr, lines),
  });
}

/** Writes lines, ignoring errors, so that a closed pipe does not stop the node. */
function writeLines(output: Output, lines: readonly string[]): void {
  try {
    output.text(`${lines.map(safeLine).join("\n")}\n`);
  } catch {
    // The pipe is closed.
  }
}

function openTrace(path: string, logger: StderrLogger): TraceFile {
  try {
    return new TraceFile(path, (error) => {
      logger.error("Raft tracing stopped", { path, reason: fileFailure(error) });
    });
  } catch (error) {
    throw new UsageError(`--raft-trace: cannot write ${path}: ${fileFailure(error)}`);
  }
}

type Run = (args: Arguments<typeof flags>, terminal: Terminal) => Promise<ExitCode>;

/**
 * With JSON logging, logs a fatal error as JSON too, because a plain line would break log parsers.
 */
function withFatalErrorLog(run: Run): Run {
  return async (args, terminal) => {
    try {
      return await run(args, terminal);
    } catch (error) {
      if (args.flags.logFormat !== "json" || terminal.interrupted.aborted) throw error;
      const { line, exitCode } = describeError(error);
      const isTraced = terminal.environment("FLOWMQ_STACK") === "1" && error instanceof Error;
      loggerFor(args.flags, terminal).error(
        nameFileOnce(line),
        isTraced ? { stack: error.stack } : {},
      );
      return exitCode;
    }
  };
}

export const serve = defineCommand({
  name: "serve",
  summary: "Run a node, standalone or in a cluster",
  synonyms: ["server", "start", "run", "broker"],
  description: [
    "Prints one line on stdout when it is ready, logs to stderr, and shuts down gracefully " +
    "on Ctrl-C or SIGTERM. A publish is confirmed once the message is on disk on a majority " +
    "of the nodes.",
    "Every port beyond loopback needs TLS and a credential, or the node does not start. " +
    "flowmq secure init creates both.",
    "A three-node cluster tolerates the loss of one node, and a five-node cluster the loss " +
    "of two. A new cluster waits until all its nodes have started. A node whose disk was " +
    "replaced or damaged recovers its data from the others automatically. To try a cluster " +
    "on this machine, use flowmq dev.",
  ],
  flags,
  settings: nodeSettings,
  examples: {
    "flowmq serve": "Run a single node, with its data in ./flowmq-data.",
    "flowmq serve --node 1 --listen 10.0.0.1:7400 --data /var/lib/flowmq \\\n      --cluster 1=10.0.0.1:7402,2=10.0.0.2:7402,3=10.0.0.3:7402":
      "Run the first of three nodes, with its folder from flowmq secure init in /var/lib/flowmq/secure.",
    "flowmq serve --listen 10.0.0.4:7400 --join 10.0.0.1 --join-token-file join.token":
      "Add a node to an existing cluster.",
    "flowmq serve --config /etc/flowmq/flowmq.toml":
      "Read settings from a file. flowmq config print lists them all.",
  },

  run: withFatalErrorLog(async ({ flags: values, given }, terminal): Promise<ExitCode> => {
    keepFreedMemory();
    const { joinNode, readNodeMeta, RaftTrace, serveNode } = await import(
      "../node/serve_node.ts"
    );
    const meta = readNodeMeta(values.data);
    let place = resolveAddressing(values, given, meta);
    if (values.raftTrace !== undefined && values.threads > 1) {
      throw new UsageError("--raft-trace works only with a single thread: omit --threads");
    }
    const logger = loggerFor(values, terminal, () => place.nodeId);
    using _crashes = logCrashes(logger);
    using trace = values.raftTrace === undefined ? undefined : openTrace(values.raftTrace, logger);
    const ended = shutdownSignal(values, terminal);
    const login = place.nodeId === 0 ? joinCredential(values) : undefined;
    const host = place.cluster.find(({ id }) => id === place.nodeId)!.peerAddress.hostname;
    if (place.nodeId !== 0 && await adoptCorrectedToken(values, host)) {
      logger.info("Replaced a certificate for the wrong host with the one in the join token", {
        host,
      });
    }
    using security = await nodeSecurity(
      { ...values, cluster: place.cluster, node: place.nodeId },
      logger,
      terminal,
    );
    // An existing cluster may have users from `flowmq user add`. The node stops if it has none.
    const protection = protectionOf({ ...security, insecure: values.insecure }, meta !== undefined);
    const problem = plaintextAmqpProblem(values, protection.hasTls) ??
      unsecuredPortProblem({ ...values, ...place }, protection);
    if (problem !== undefined) throw new UsageError(problem);
    if (place.nodeId === 0) {
      const hasJoined = await joinNode(values, place, { ...security, login, log: logger }, ended);
      if (!hasJoined) return ExitCode.ok;
      place = resolveAddressing(values, given, readNodeMeta(values.data));
    }
    const notifySystemd = systemdNotifier(terminal.environment("NOTIFY_SOCKET"), logger);
    const config: NodeConfig = {
      ...place,
      ...omitUndefined({ lookAt: values.join?.map(parseAddress) }),
      bootstrapDelayMs: bootstrapDelayMs(place, given),
      dataDirectory: values.data,
      listen: values.listen,
      threads: values.threads,
      holdsUpgrade: values.holdUpgrade,
      trustsPeers: values.trustPeers,
      autoCreate: !values.noAutoCreate,
      messageBytesMax: values.messageBytesMax,
      storage: { segmentBytesMax: values.segmentBytes },
      limits: { snapshotBytes: values.snapshotBytes },
      diskReserveBytes: values.diskReserveBytes,
      hasBallast: true,
      ...omitUndefined({ memoryLimitBytes: values.memoryLimit }),
      log: logger,
      adminRequest: () => findAdminRequest(values.data, logger),
      ...security,
      insecure: values.insecure,
      waitsFor(missing) {
        const nodes = missing.join(", ");
        // Report ready to systemd although the cluster has not bootstrapped. A deployment that
        // starts the nodes one by one would otherwise wait for this one forever.
        notifySystemd("READY", `Waiting for node ${nodes}: a new cluster needs all its nodes`);
      },
      ...(given.has("shards") ? { shards: values.shards } : {}),
      ...omitUndefined({
        advertise: values.advertise,
        observer: trace && new RaftTrace(() => Date.now(), (line) => trace.write(line)),
      }),
    };
    ended.addEventListener(
      "abort",
      () => notifySystemd("STOPPING", "Transferring leadership and stopping"),
    );
    raiseOpenFilesMax();
    const everyMs = watchdogMs(terminal.environment("WATCHDOG_USEC"));
    return await serveNode(config, {
      ended,
      http: {
        listen: values.http,
        isOff: values.noHttp,
        origins: values.httpOrigin,
        bufferBytes: values.httpBufferBytes,
        hasAccessLog: values.httpAccessLog,
      },
      amqp: {
        listen: values.amqp,
        listenPlaintext: values.amqpPlaintext,
        bufferBytes: values.amqpBufferBytes,
      },
      log: logger,
      ...(everyMs === undefined
        ? {}
        : { watchdog: { intervalMs: everyMs, ping: () => notifySystemd("WATCHDOG") } }),
      isInteractive: terminal.stdout.isTerminal,
      ready(text) {
        const lines = text.split("\n");
        for (const line of lines) writeLines(terminal.stdout, [line]);
        notifySystemd("READY", lines[0]);
      },
    });
  }),
});

/**
 * Reports a node's state to systemd, for units with `Type=notify`, with an optional line for
 * `systemctl status`. See sd_notify(3).
 */
type NotifySystemd = (state: "READY" | "WATCHDOG" | "STOPPING", status?: string) => void;

/**
 * Returns the interval between watchdog pings, or `undefined` if the watchdog is off.
 *
 * @param limitMicroseconds The value of `WATCHDOG_USEC`. systemd kills a node that sends no ping
 *   for this long.
 */
function watchdogMs(limitMicroseconds: string | undefined): number | undefined {
  return Number(limitMicroseconds) / 4_000 || undefined;
}

/**
 * Returns the notification function, which does nothing without a service manager.
 *
 * @param socketName The value of `NOTIFY_SOCKET`.
 */
function systemdNotifier(socketName: string | undefined, log: Logger): NotifySystemd {
  return (state, status) => {
    if (socketName === undefined || socketName === "") return;
    try {
      // Escape newlines, which would inject another directive.
      const line = status === undefined ? "" : `\nSTATUS=${safeLine(status)}`;
      sendDatagram(socketName, `${state}=1${line}`);
    } catch (error) {
      log.warn("Cannot notify systemd of this node's state", { error });
    }
  };
}
