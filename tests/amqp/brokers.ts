/**
 * The three-node clusters that the AMQP benchmark compares.
 *
 * @module
 */

import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { freePort } from "../../cli/local_cluster/ports.ts";
import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { connect } from "../../mod.ts";
import { allocateAddresses } from "../loopback.ts";
import { Nemesis } from "../process/nemesis.ts";
import { Shell } from "../process/shell.ts";
import { until } from "../waiting.ts";
import { amqpUrlOf, withAmqp } from "./programs.ts";

/** A running cluster. Nodes are numbered from 0. Disposal stops it and removes its data. */
export interface Broker extends AsyncDisposable {
  readonly urls: readonly string[];
  readonly pids: readonly number[];
  /** The node that leads a queue. */
  leaderOf(queue: string): Promise<number>;
}

/** Starts FlowMQ. `servers` has the client addresses. */
export async function startFlowMq(
  program: SelfCommand,
  serveArguments: readonly string[] = [],
): Promise<Broker & Pick<LocalCluster, "servers" | "directory">> {
  await using stack = new AsyncDisposableStack();
  const options = { ...allocateAddresses(3), program, serveArguments, adapt: withAmqp };
  const cluster = stack.use(await LocalCluster.start(options));
  const client = stack.use(await connect(cluster.servers));
  const running = stack.move();
  return {
    servers: cluster.servers,
    directory: cluster.directory,
    urls: cluster.servers.map(amqpUrlOf),
    pids: cluster.nodes.map(({ pid }) => pid!),
    async leaderOf(queue: string): Promise<number> {
      const { shard } = (await client.queue(queue).info()).partitions[0]!;
      return (await new Nemesis(cluster, client).leader(undefined, shard)).nodeId - 1;
    },
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}

export interface RabbitMqNode {
  readonly name: string;
  /** The AMQP port on 127.0.0.1. */
  readonly port: number;
  /** The port of the management API, if that plug-in is enabled. */
  readonly managementPort: number;
  readonly pid: number;
  /** The variables with which `rabbitmqctl` finds the node. */
  readonly environment: Readonly<Record<string, string>>;
  readonly shell: Shell;
}

/**
 * Starts a RabbitMQ cluster on the loopback address.
 *
 * @param bin The directory with `rabbitmq-server` and Erlang.
 * @param erlangFlags Further flags for the nodes and their tools.
 */
export async function startRabbitMqNodes(
  bin: string,
  count: number,
  erlangFlags = "",
  plugins: readonly string[] = [],
): Promise<AsyncDisposable & { readonly nodes: readonly RabbitMqNode[] }> {
  await using stack = new AsyncDisposableStack();
  const directory = await Deno.makeTempDir({ prefix: "flowmq-peer-" });
  stack.defer(() => Deno.remove(directory, { recursive: true }));
  await Deno.writeTextFile(`${directory}/plugins`, `[${plugins}].\n`);
  const epmdPort = freePort();
  const flags = `-kernel inet_dist_use_interface {127,0,0,1} ${erlangFlags}`;
  const nodes: RabbitMqNode[] = [];
  for (let node = 0; node < count; node++) {
    const port = freePort();
    const name = `rabbit${port}@localhost`;
    const managementPort = freePort();
    const management = `management.tcp.ip = 127.0.0.1\nmanagement.tcp.port = ${managementPort}\n`;
    const configFile = `${directory}/rabbitmq-${node}.conf`;
    await Deno.writeTextFile(configFile, plugins.includes("rabbitmq_management") ? management : "");
    const environment = {
      RABBITMQ_CONFIG_FILE: configFile,
      HOME: directory,
      PATH: `${bin}:${Deno.env.get("PATH")}`,
      ERL_EPMD_PORT: String(epmdPort),
      RABBITMQ_NODENAME: name,
      RABBITMQ_NODE_IP_ADDRESS: "127.0.0.1",
      RABBITMQ_NODE_PORT: String(port),
      RABBITMQ_DIST_PORT: String(freePort()),
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: flags,
      RABBITMQ_CTL_ERL_ARGS: flags,
      RABBITMQ_ENABLED_PLUGINS_FILE: `${directory}/plugins`,
      RABBITMQ_MNESIA_BASE: `${directory}/data-${node}`,
      RABBITMQ_LOG_BASE: `${directory}/log-${node}`,
      // With these, the script replaces itself with the Erlang VM, whose process is measured.
      RUNNING_UNDER_SYSTEMD: "true",
      NOTIFY_SOCKET: "",
    };
    const shell = Shell.withoutProgram(directory, environment);
    if (node === 0) {
      stack.use(shell.start(`exec epmd -address 127.0.0.1 -port ${epmdPort}`));
      await until("epmd listens", async () => (await shell.run("epmd -names")).code === 0);
    }
    const server = stack.use(shell.start("exec rabbitmq-server"));
    await server.printed(/completed with/, 120);
    if (node > 0) await shell.output(`rabbitmqctl join_cluster ${nodes[0]!.name}`, 120);
    nodes.push({ name, port, managementPort, pid: server.pid, environment, shell });
  }
  const running = stack.move();
  return { nodes, [Symbol.asyncDispose]: () => running.disposeAsync() };
}

/** Starts RabbitMQ with its defaults. */
export async function startRabbitMq(bin: string): Promise<Broker> {
  const cluster = await startRabbitMqNodes(bin, 3);
  const { nodes } = cluster;
  return {
    urls: nodes.map(({ port }) => `amqp://guest:guest@127.0.0.1:${port}`),
    pids: nodes.map(({ pid }) => pid),
    async leaderOf(queue: string): Promise<number> {
      const listing = await nodes[0]!.shell.output(
        "rabbitmqctl -q list_queues --formatter json name leader",
      );
      const queues: { name: string; leader: string }[] = JSON.parse(listing);
      const { leader } = queues.find(({ name }) => name === queue)!;
      return nodes.findIndex(({ name }) => name === leader);
    },
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}
