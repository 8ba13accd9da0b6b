/**
 * `flowmq serve`: runs one node.
 *
 * @module
 */

import type { NodeConfig } from "../../broker/common/config.ts";
import {
  DEFAULT_SHARDS,
  MESSAGE_BYTES_MAX,
  SHARDS_MAX,
  THREADS_MAX,
} from "../../broker/common/config.ts";
import { NODE_ID_MAX } from "../../broker/common/replica_id.ts";
import { parseAddress } from "../../runtime/address.ts";
import { LEVEL_VERSIONS } from "../../queue/format/feature_level.ts";
import { findAdminRequest } from "../node/admin_file.ts";
import type { Arguments } from "../flags/arguments.ts";
import { defineCommand } from "../flags/command.ts";
import { configFlag, defaultClientAddress } from "../flags/common_arguments.ts";
import { logCrashes } from "../node/crashes.ts";
import { describeError, fileFailure, nameFileOnce } from "../terminal/describe_error.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { UsageError } from "../terminal/failures.ts";
import type { FlagValues } from "../flags/flags.ts";
import {
  addressFlag,
  choiceFlag,
  clusterFlag,
  integerFlag,
  onlyGiven,
  originsFlag,
  pathFlag,
  serversFlag,
  sizeFlag,
  switchFlag,
} from "../flags/flags.ts";
import { adoptCorrectedToken, loginToJoin } from "../node/join_token.ts";
import { bootstrapDelayMs, placeOf } from "../node/node_place.ts";
import { keepFreedMemory } from "../node/memory.ts";
import { nodeSecurity, securityFlags } from "../node/node_security.ts";
import { raiseOpenFilesMax } from "../node/open_files.ts";
import { logFormats, logLevels, StderrLogger } from "../node/stderr_logger.ts";
import { systemdNews, watchdogMs } from "../node/systemd.ts";
import type { Output, Terminal } from "../terminal/terminal.ts";
import { TraceFile } from "../node/trace_file.ts";

/** Node settings, available as flags, as variables and in the `--config` file. */
export const nodeSettings = {
  data: pathFlag({
    valueName: "DIR",
    help: "Where the node keeps its data; made if it does not exist. One process each.",
    default: "./flowmq-data",
  }),
  listen: addressFlag({
    help: "Where clients connect. Port 0 takes a free one.",
    default: defaultClientAddress,
    allowPortZero: true,
  }),
  advertise: addressFlag({
    help: "Where clients on other machines reach this node, if that is not --listen: the address " +
      "that clients of other nodes are sent to. Where --listen is 0.0.0.0 or [::], the default has " +
      "the host of this node's entry in --cluster.",
  }),
  http: addressFlag({
    help:
      "Where the node takes HTTP: for programs without a client, for health checks and metrics. " +
      "A node whose clients come to port 7400 does so at port 7401, if that is free.",
    allowPortZero: true,
  }),
  httpOrigin: originsFlag({
    help: "Let pages of this origin use the HTTP port, besides those that come from there.",
  }),
  httpBufferBytes: sizeFlag({
    help:
      "How much memory HTTP requests and responses may hold together; at least 16 times --message-bytes-max is used.",
    default: "64MiB",
    minimum: 1 << 20,
    maximum: 2 ** 36,
  }),
  httpAccessLog: switchFlag({ help: "Log each HTTP request." }),
  noHttp: switchFlag({ help: "Take no HTTP." }),
  peer: addressFlag({
    help: "Where the other nodes connect. In a cluster the default is this node's own entry.",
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
    help:
      "Every node of a new cluster with the address where its peers reach it, the same on every node. " +
      "Later the nodes know each other, and it only says where to look. Without it a new node is a " +
      "cluster of its own.",
  }),
  join: serversFlag({
    help:
      "Join the cluster that clients reach here, if the data directory is empty. The node gets its number " +
      "from the cluster, and never begins one of its own.",
  }),
  joinTokenFile: pathFlag({
    help: "The join token that a secured cluster asks for: flowmq secure join-token makes it.",
  }),
  trustPeers: switchFlag({
    help:
      "Let any node that has the peer secret join or leave without a token. For orchestrators; set it on all nodes.",
  }),
  shards: integerFlag({
    help:
      "How many Raft groups share the queues of a new cluster; the same on every node. One that " +
      "exists keeps its own, and gets more with flowmq cluster edit.",
    minimum: 1,
    maximum: SHARDS_MAX,
    default: DEFAULT_SHARDS,
  }),
  threads: integerFlag({
    help:
      "How many threads run the shards of this node, each with ports of its own; there is no use for " +
      "more threads than shards.",
    minimum: 1,
    maximum: THREADS_MAX,
    default: 1,
  }),
  messageBytesMax: sizeFlag({
    help: "The largest message accepted: key, headers and body.",
    default: "1MiB",
    minimum: 1,
    maximum: MESSAGE_BYTES_MAX,
  }),
  segmentBytes: sizeFlag({
    help: "How long a file of the log may get. Space is given back a whole file at a time.",
    default: "64MiB",
    minimum: 4 << 10,
    maximum: 1 << 30,
  }),
  snapshotBytes: sizeFlag({
    help: "How much log there is from one snapshot of the state to the next: what a node that " +
      "starts goes through again.",
    default: "64MiB",
    minimum: 4 << 10,
    maximum: 1 << 30,
  }),
  diskReserveBytes: sizeFlag({
    help:
      "How much room on the disk is kept for deliveries and acks: with less, on a majority of " +
      "the nodes, publishes are refused until there is room again.",
    default: "64MiB",
    minimum: 0,
    maximum: 2 ** 40,
  }),
  holdUpgrade: switchFlag({
    help:
      `While nodes are upgraded from FlowMQ ${
        LEVEL_VERSIONS.at(-2)
      }, keep the way back there open: what that ` +
      "version does not know stays off until flowmq cluster upgrade finish. One node with this flag is enough.",
  }),
  noAutoCreate: switchFlag({
    help: "Refuse to publish to a queue that nobody has made with flowmq queue add.",
  }),
  ...securityFlags,
  logFormat: choiceFlag(logFormats, {
    help: "How lines on stderr look: for people or for programs.",
    default: "text",
  }),
  logLevel: choiceFlag(logLevels, {
    help: "Which lines are written to stderr: this level and louder ones.",
    default: "info",
  }),
  raftTrace: pathFlag({
    help: "Append a line of JSON for every step of Raft, for finding faults.",
  }),
  stopWithStdin: switchFlag({
    help: "Stop when stdin ends: for programs that start nodes and must not leave any behind.",
  }),
};

const flags = { ...nodeSettings, config: configFlag };

/**
 * Returns a signal that aborts on Ctrl-C, on SIGTERM and, with `--stop-with-stdin`, at the end of
 * stdin.
 */
function endSignal(values: FlagValues<typeof flags>, terminal: Terminal): AbortSignal {
  if (!values.stopWithStdin) return terminal.interrupted;
  const stdinEnded = new AbortController();
  void endOf(terminal.stdin).then(() => stdinEnded.abort());
  return AbortSignal.any([terminal.interrupted, stdinEnded.signal]);
}

/** Discards stdin until it ends. */
async function endOf(stdin: ReadableStream<Uint8Array>): Promise<void> {
  try {
    for await (const _ of stdin) { /* dropped */ }
  } catch {
    // Treat a read error as the end of stdin.
  }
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
    write: (line) => tell(terminal.stderr, line),
  });
}

/** Writes a line, ignoring errors, so that a closed pipe does not stop the node. */
function tell(output: Output, line: string): void {
  try {
    output.line(line);
  } catch {
    // The pipe is closed.
  }
}

function openTrace(path: string, logger: StderrLogger): TraceFile {
  try {
    return new TraceFile(path, (error) => {
      logger.error("the trace of Raft ends here", { path, reason: fileFailure(error) });
    });
  } catch (error) {
    throw new UsageError(`--raft-trace: cannot write ${path}: ${fileFailure(error)}`);
  }
}

type Run = (args: Arguments<typeof flags>, terminal: Terminal) => Promise<ExitCode>;

/**
 * With JSON logging, logs a fatal error as JSON too, because a plain line would break log parsers.
 */
function failingInLog(run: Run): Run {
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
  summary: "Run a node: alone, or as part of a cluster",
  synonyms: ["server", "start", "run", "broker"],
  description: [
    "Prints one line on stdout when it is ready, logs to stderr, and stops cleanly on Ctrl-C and " +
    "SIGTERM. A message whose publish was confirmed is on the disks of a majority of the nodes.",
    "A cluster of three nodes survives the loss of one, a cluster of five the loss of two. The very " +
    "first start waits until all nodes are there. A node whose disk was replaced or damaged gets " +
    "everything from the others by itself. To try a cluster on this machine, flowmq dev is shorter.",
  ],
  positionals: [],
  flags,
  settings: nodeSettings,
  examples: {
    "flowmq serve": "One node, with its data in ./flowmq-data.",
    "flowmq serve --node 1 --listen 10.0.0.1:7400 --data /var/lib/flowmq \\\n      --cluster 1=10.0.0.1:7402,2=10.0.0.2:7402,3=10.0.0.3:7402":
      "The first of three nodes; the others differ in --node and --listen only.",
    "flowmq serve --listen 10.0.0.4:7400 --join 10.0.0.1 --data /var/lib/flowmq":
      "A new node for a cluster that is there.",
    "flowmq serve --config /etc/flowmq/flowmq.toml":
      "With settings from a file: flowmq config print shows them all.",
  },

  run: failingInLog(async ({ flags: values, given }, terminal): Promise<ExitCode> => {
    keepFreedMemory();
    const { joinNode, knownNode, RaftTrace, serveNode } = await import("../node/node_parts.ts");
    let place = placeOf(values, given, knownNode(values.data));
    if (values.raftTrace !== undefined && values.threads > 1) {
      throw new UsageError("--raft-trace sees one thread only: leave --threads out");
    }
    const logger = loggerFor(values, terminal, () => place.nodeId);
    using _crashes = logCrashes(logger);
    using trace = values.raftTrace === undefined ? undefined : openTrace(values.raftTrace, logger);
    const ended = endSignal(values, terminal);
    const login = place.nodeId === 0 ? loginToJoin(values) : undefined;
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
    if (place.nodeId === 0) {
      const hasJoined = await joinNode(values, place, { ...security, login, log: logger }, ended);
      if (!hasJoined) return ExitCode.ok;
      place = placeOf(values, given, knownNode(values.data));
    }
    const tellSystemd = systemdNews(terminal.environment("NOTIFY_SOCKET"), logger);
    const config: NodeConfig = {
      ...place,
      ...onlyGiven({ lookAt: values.join?.map(parseAddress) }),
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
      log: logger,
      adminRequest: () => findAdminRequest(values.data, logger),
      ...security,
      waitsFor(missing) {
        const nodes = missing.join(", ");
        // Report ready to systemd, because the other nodes may be started only after this one.
        tellSystemd("READY", `Waits for node ${nodes}: a new cluster begins when all are there`);
      },
      ...(given.has("shards") ? { shards: values.shards } : {}),
      ...onlyGiven({
        advertise: values.advertise,
        observer: trace && new RaftTrace(() => Date.now(), (line) => trace.write(line)),
      }),
    };
    ended.addEventListener("abort", () => tellSystemd("STOPPING", "Hands over and stops"));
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
      log: logger,
      ...(everyMs === undefined
        ? {}
        : { watchdog: { everyMs, tell: () => tellSystemd("WATCHDOG") } }),
      ready(line) {
        tell(terminal.stdout, line);
        tellSystemd("READY", line);
      },
    });
  }),
});
