/**
 * `flowmq dev`: runs a local multi-process cluster until Ctrl-C.
 *
 * @module
 */

import { DEFAULT_SHARDS, SHARDS_MAX } from "../../server/broker/common/config.ts";
import { type ExplicitValue, flagName } from "../flags/arguments.ts";
import { defineCommand } from "../flags/command.ts";
import { defaultClientAddress, jsonFlag } from "../flags/common_arguments.ts";
import { loadSettings } from "../flags/config_file.ts";
import { type DevLayout, readLayout, writeLayout } from "../local_cluster/dev_layout.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../terminal/failures.ts";
import { addressFlag, type FlagValues, integerFlag, pathFlag, switchFlag } from "../flags/flags.ts";
import { withVariables } from "../flags/variables.ts";
import { formatMany, formatRows } from "../terminal/format.ts";
import { LocalCluster } from "../local_cluster/local_cluster.ts";
import type { LocalNodeSettings } from "../local_cluster/local_node.ts";
import { isPortFree, portsFrom } from "../local_cluster/ports.ts";
import { formatAddress, parseAddress } from "../../lib/runtime/address.ts";
import { omitUndefined } from "../../lib/runtime/omit_undefined.ts";
import type { Address } from "../../lib/runtime/runtime.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { aborted } from "../terminal/waiting.ts";
import { SecureFile } from "../node/secure_folder.ts";
import { plaintextAmqpProblem } from "../ports/amqp_addresses.ts";
import { nodeSettings } from "./serve.ts";

const nodeFlags = withVariables({
  nodes: integerFlag({
    help: "Number of nodes. An even number tolerates no more failures than one node fewer.",
    minimum: 1,
    maximum: 9,
    default: 3,
  }),
  data: pathFlag({
    valueName: "DIR",
    help: "Keep data, logs and ports here across restarts. Otherwise they are deleted on exit.",
  }),
  basePort: integerFlag({
    help: "The first port. Each node takes the next ten, and ports in use are skipped.",
    minimum: 1,
    maximum: 65_000,
    default: 7_400,
  }),
  shards: integerFlag({
    help: "Number of shards (Raft groups) in a new cluster.",
    minimum: 1,
    maximum: SHARDS_MAX,
    default: DEFAULT_SHARDS,
  }),
  secure: switchFlag({
    help: "Enable TLS and client authentication, as flowmq secure init does for production.",
  }),
  amqp: addressFlag({
    help:
      "Serve AMQP 0-9-1 at this address on the first node, and at the next ports on the others. " +
      "Ports in use are skipped.",
  }),
  amqpPlaintext: addressFlag({
    help: "Like --amqp, but without TLS, also with --secure.",
  }),
  config: pathFlag({
    help: "A flowmq serve config file to try out. Its sizes, limits and log settings apply " +
      "to every node. Its addresses, directories and cluster members are ignored.",
  }),
});

const flags = { ...nodeFlags, json: jsonFlag };

/** Settings that this command controls for each node, and ignores in `--config`. */
const managedSettings: readonly string[] = [
  "data",
  "listen",
  "advertise",
  "peer",
  "amqp",
  "amqpPlaintext",
  "node",
  "cluster",
  "shards",
  "stopWithStdin",
] satisfies readonly (keyof typeof nodeSettings)[];

type AllGiven = ReadonlyMap<string, ExplicitValue>;

/** Returns the layout saved in the data directory, if any. Rejects flags that contradict it. */
function savedLayout(
  values: FlagValues<typeof flags>,
  given: AllGiven,
): DevLayout | undefined {
  const { data, nodes, shards } = values;
  if (data === undefined) return undefined;
  const saved = readLayout(data);
  if (saved === undefined) return undefined;
  if (given.has("nodes") && saved.ports.length !== nodes) {
    throw new UsageError(
      `${data} holds ${formatMany(saved.ports.length, "node")}, not ${nodes}: omit --nodes, or ` +
        "choose another directory with --data",
    );
  }
  if (given.has("shards") && saved.shards !== shards) {
    throw new UsageError(
      `the cluster in ${data} was created with ${
        formatMany(saved.shards, "shard")
      }, not ${shards}: ` +
        "omit --shards, and add shards to the running cluster with flowmq cluster edit",
    );
  }
  const taken = saved.ports.flatMap(({ client, peer }) => [client, peer])
    .find((port) => !isPortFree(port));
  if (taken !== undefined) {
    throw new CommandError(
      `port ${taken}, which the cluster in ${data} needs, is in use: is that cluster running ` +
        "already?",
      ExitCode.addressInUse,
    );
  }
  return saved;
}

function newLayout(values: FlagValues<typeof flags>): DevLayout {
  const ports = portsFrom(values.basePort, values.nodes);
  if (ports === undefined) {
    throw new CommandError(
      `not enough free ports starting at ${values.basePort}: choose a lower --base-port`,
      ExitCode.addressInUse,
    );
  }
  return { version: 1, shards: values.shards, ports };
}

/**
 * Enables HTTP one port above the client port. A node does that by default only for client port
 * 7400.
 */
function withHttp(settings: LocalNodeSettings): LocalNodeSettings {
  const { hostname, port } = parseAddress(settings.clientAddress);
  const address = { hostname, port: port + 1 };
  if (!isPortFree(address.port)) return settings;
  const serveArguments = [...settings.serveArguments, `${HTTP_FLAG}${formatAddress(address)}`];
  return { ...settings, serveArguments };
}

const HTTP_FLAG = "--http=";
const AMQP_FLAG = "--amqp=";
const AMQP_PLAINTEXT_FLAG = "--amqp-plaintext=";

/** Where AMQP clients connect by default. It replaces the address in `--config`. */
const AMQP_ADDRESS: Address = { hostname: "127.0.0.1", port: 5_672 };

/** Where they connect with TLS, if there is also a plaintext port. */
const AMQPS_ADDRESS: Address = { ...AMQP_ADDRESS, port: 5_671 };

type Adapter = (settings: LocalNodeSettings) => LocalNodeSettings;

/**
 * Returns the functions that give a node its AMQP addresses, each on the next free port.
 *
 * @throws {UsageError} If the nodes would reject the addresses.
 */
function amqpEnablers(values: FlagValues<typeof flags>, file: AllGiven): Adapter[] {
  const amqpPlaintext = values.amqpPlaintext ??
    (file.has("amqpPlaintext") ? AMQP_ADDRESS : undefined);
  const usual = amqpPlaintext === undefined ? AMQP_ADDRESS : AMQPS_ADDRESS;
  const amqp = values.amqp ?? (file.has("amqp") ? usual : undefined);
  const tlsClientCa = file.get("tlsClientCa")?.texts[0];
  const problem = plaintextAmqpProblem({ amqp, amqpPlaintext, tlsClientCa });
  if (problem !== undefined) throw new UsageError(problem);
  // The first node gets both addresses before the second gets any.
  const assigned = new Set<number>();
  const enabler = (flag: string, { hostname, port }: Address): Adapter => (settings) => {
    while (assigned.has(port) || !isPortFree(port)) port++;
    assigned.add(port);
    const argument = flag + formatAddress({ hostname, port });
    return { ...settings, serveArguments: [...settings.serveArguments, argument] };
  };
  return [
    ...(amqp === undefined ? [] : [enabler(AMQP_FLAG, amqp)]),
    ...(amqpPlaintext === undefined ? [] : [enabler(AMQP_PLAINTEXT_FLAG, amqpPlaintext)]),
  ];
}

/** Returns the value of a flag that this command has passed to a node. */
function flagValue({ serveArguments }: LocalNodeSettings, flag: string): string | undefined {
  return serveArguments.find((argument) => argument.startsWith(flag))?.slice(flag.length);
}

function amqpUrl(settings: LocalNodeSettings, { secureDir }: LocalCluster): string | undefined {
  const address = flagValue(settings, AMQP_FLAG);
  return address && `${secureDir === undefined ? "amqp" : "amqps"}://${address}`;
}

function amqpPlaintextUrl(settings: LocalNodeSettings): string | undefined {
  const address = flagValue(settings, AMQP_PLAINTEXT_FLAG);
  return address && `amqp://${address}`;
}

/** Returns the dashboard URL of the first node. */
function dashboardUrl({ nodes, secureDir }: LocalCluster): string | undefined {
  const address = flagValue(nodes[0]!.settings, HTTP_FLAG);
  if (address === undefined) return undefined;
  return secureDir === undefined
    ? `http://${address}/`
    : `https://${address}/ with the token in ${secureDir}/${SecureFile.adminToken}`;
}

function printCluster(
  cluster: LocalCluster,
  values: FlagValues<typeof flags>,
  terminal: Terminal,
): void {
  const { paint } = terminal.stdout;
  if (values.json) {
    for (const { settings, pid } of cluster.nodes) {
      const { id, clientAddress, peerAddress, dataDirectory, logPath } = settings;
      terminal.stdout.line(
        JSON.stringify({
          node: id,
          clientAddress,
          peerAddress,
          pid,
          dataDirectory,
          logPath,
          amqpUrl: amqpUrl(settings, cluster),
          amqpPlaintextUrl: amqpPlaintextUrl(settings),
        }),
      );
    }
    return;
  }
  const rows = cluster.nodes.map(({ settings, pid }) => ({
    node: String(settings.id),
    clients: paint.cyan(settings.clientAddress),
    peers: settings.peerAddress,
    process: String(pid ?? ""),
    data: settings.dataDirectory,
    log: settings.logPath,
  }));
  const servers = cluster.nodes.map(({ clientAddress }) => clientAddress).join(",");
  const dashboard = dashboardUrl(cluster);
  const amqpUrls = [amqpUrl, amqpPlaintextUrl]
    .map((urlOf) => cluster.nodes.flatMap(({ settings }) => urlOf(settings, cluster) ?? []))
    .filter((urls) => urls.length > 0);
  const { secureDir } = cluster;
  const suggestions = [
    // Listing all nodes keeps commands working when the first node is down.
    ...(servers === defaultClientAddress ? [] : [`export FLOWMQ_SERVER=${servers}`]),
    ...(secureDir === undefined ? [] : [`export FLOWMQ_SECURE_DIR=${secureDir}`]),
    "echo hello | flowmq pub greetings",
    "flowmq sub greetings",
    ...(secureDir === undefined ? [] : ["flowmq user add shop --allow publish=orders"]),
    "flowmq cluster status",
    `kill -9 ${cluster.nodes.at(-1)!.pid}`,
  ];
  const lines = [
    `${paint.bold(formatMany(cluster.nodes.length, "node"))} running; Ctrl-C stops ` +
    `${cluster.nodes.length === 1 ? "it" : "them"}${
      values.data === undefined ? " and removes the data" : ""
    }.`,
    ...(dashboard === undefined ? [] : [`Dashboard: ${paint.cyan(dashboard)}`]),
    ...amqpUrls.map((urls) => `AMQP: ${urls.map((url) => paint.cyan(url)).join(", ")}`),
    "",
    ...formatRows(rows, paint),
    "",
    paint.dim("Try in another terminal"),
    ...suggestions.map((command) => `  ${paint.cyan(command)}`),
    "",
  ];
  terminal.stdout.text(lines.join("\n"));
}

/** Reports each node that exits unexpectedly. Resolves when all have exited. */
async function reportExits(cluster: LocalCluster, terminal: Terminal): Promise<void> {
  await Promise.all(cluster.nodes.map(async (node) => {
    const exitReason = await node.ended();
    if (terminal.interrupted.aborted) return;
    const left = cluster.nodes.filter((one) => one.running).length;
    terminal.stderr.line(
      terminal.stderr.paint.yellow(
        `node ${node.id} exited (${exitReason}), ${left} of ${cluster.nodes.length} left; its log is ` +
          node.settings.logPath,
      ),
    );
  }));
}

export const dev = defineCommand({
  name: "dev",
  summary: "Run a local development cluster until Ctrl-C",
  synonyms: ["cluster start", "local", "up"],
  description: [
    "Each node runs in its own process, so you can kill one and watch the cluster fail over. " +
    "Prints the ports, process ids and directories.",
  ],
  flags,
  examples: {
    "flowmq dev": "Run three nodes. Ctrl-C stops them and deletes their data.",
    "flowmq dev --amqp 127.0.0.1:5672": "Also serve programs written for RabbitMQ.",
    "flowmq dev --nodes 5 --data ./cluster":
      "Run five nodes, and keep their data for the next flowmq dev --data ./cluster.",
  },

  async run({ flags: ownValues, given }, terminal): Promise<ExitCode> {
    const { config } = ownValues;
    const file: AllGiven = config === undefined ? new Map() : loadSettings(config, nodeSettings);
    const shards = given.has("shards") ? undefined : file.get("shards")?.value;
    const values = typeof shards === "number" ? { ...ownValues, shards } : ownValues;
    const layout = savedLayout(values, new Map([...file, ...given])) ?? newLayout(values);
    if (values.data !== undefined) await writeLayout(values.data, layout);
    const adapters = [
      ...(file.has("http") || file.has("noHttp") ? [] : [withHttp]),
      ...amqpEnablers(values, file),
    ];
    await using cluster = await LocalCluster.start({
      nodes: layout.ports.length,
      secure: values.secure,
      ports: layout.ports,
      serveArguments: [
        `--shards=${layout.shards}`,
        ...[...file].filter(([key]) => !managedSettings.includes(key))
          .flatMap(([key, { texts }]) => texts.map((text) => `${flagName(key)}=${text}`)),
      ],
      adapt: (settings) => adapters.reduce((adapted, adapt) => adapt(adapted), settings),
      ...omitUndefined({ directory: values.data }),
    });
    printCluster(cluster, values, terminal);
    await Promise.race([aborted(terminal.interrupted), reportExits(cluster, terminal)]);
    if (!terminal.interrupted.aborted) {
      throw new CommandError("all nodes have exited", ExitCode.failed);
    }
    return ExitCode.ok;
  },
});
