/**
 * A RabbitMQ, three secured nodes, and the shells of their operator and applications.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { freePort } from "../../cli/local_cluster/ports.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { type Client, connect } from "../../mod.ts";
import { type RabbitMqNode, startRabbitMqNodes } from "../amqp/brokers.ts";
import { program } from "../process/program.ts";
import { longSeconds, Shell, type ShellCommand } from "../process/shell.ts";
import { OLD_INSTALLATION, OPERATOR, urlOf, type User } from "./old_installation.ts";

/** One scheduler that does not spin leaves the CPU to the three nodes. */
const ERLANG_FLAGS = "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none";

/** How long the test waits for missing messages while none arrives. */
const STALL_SECONDS = 60;

export interface Tally {
  readonly confirmed: number;
  readonly lost: number;
  readonly duplicated: number;
}

export interface Site {
  readonly directory: string;
  readonly rabbitMq: RabbitMqNode;
  readonly cluster: LocalCluster;
  readonly client: Client;
  readonly oldAddress: string;
  /** The AMQP ports without TLS, by node. */
  readonly newAddresses: readonly string[];
  /** Has `flowmq`, `rabbitmqctl`, and the variables of the manual. */
  readonly operator: Shell;
  /** Starts an application, which is stopped with the site. */
  start(user: User, address: string, line: string): ShellCommand;
}

/** @param directory Has the client programs. Their logs are reset. */
export async function openSite(
  stack: AsyncDisposableStack,
  directory: string,
  bin: string,
): Promise<Site> {
  const plugins = ["rabbitmq_management", "rabbitmq_shovel"];
  const rabbitMq = stack.use(await startRabbitMqNodes(bin, 1, ERLANG_FLAGS, plugins)).nodes[0]!;
  const ports = [1, 2, 3].map(() => ({ tls: freePort(), plaintext: freePort() }));
  const cluster = stack.use(
    await LocalCluster.start({
      program,
      secure: true,
      directory: await Deno.makeTempDir({ dir: directory, prefix: "cluster-" }),
      adapt(settings) {
        const { tls, plaintext } = ports[settings.id - 1]!;
        const amqp = [`--amqp=127.0.0.1:${tls}`, `--amqp-plaintext=127.0.0.1:${plaintext}`];
        return { ...settings, serveArguments: [...settings.serveArguments, ...amqp] };
      },
    }),
  );
  const secret = (name: string): string => Deno.readTextFileSync(`${cluster.secureDir}/${name}`);
  const access = { token: secret("admin.token").trim(), tls: { caCerts: [secret("ca.pem")] } };
  const client = stack.use(await connect(cluster.servers, access));
  const denoInfo = `"${Deno.execPath()}" info --json`;
  // This writes the script `bin/flowmq`.
  await Shell.open(directory, program, []);
  const oldAddress = `127.0.0.1:${rabbitMq.port}`;
  const operator = Shell.withoutProgram(directory, {
    ...rabbitMq.environment,
    // RabbitMQ's tools need its HOME, and a program that runs from source needs Deno's cache.
    DENO_DIR: JSON.parse(await Shell.withoutProgram(directory, {}).output(denoInfo)).denoDir,
    PATH: `${directory}/bin:${rabbitMq.environment.PATH}`,
    FLOWMQ_SERVER: cluster.servers.join(","),
    FLOWMQ_SECURE_DIR: cluster.secureDir!,
    FLOWMQ_RABBITMQ_PASSWORD_FILE: "rabbitmq.txt",
    old: `amqp://${OPERATOR.name}@${oldAddress}`,
    api: `http://${OPERATOR.name}@127.0.0.1:${rabbitMq.managementPort}`,
    new: `amqps://${ports.map(({ tls }) => `localhost:${tls}`)}`,
  });
  await Deno.writeTextFile(`${directory}/rabbitmq.txt`, OPERATOR.password, { mode: 0o600 });
  await Deno.writeTextFile(`${directory}/old.json`, JSON.stringify(OLD_INSTALLATION));
  await operator.output(
    "rabbitmqctl import_definitions $PWD/old.json; : >received.log >confirmed.log",
  );
  return {
    directory,
    rabbitMq,
    cluster,
    client,
    oldAddress,
    newAddresses: ports.map(({ plaintext }) => `127.0.0.1:${plaintext}`),
    operator,
    start: (user, address, line) =>
      stack.use(
        Shell.withoutProgram(directory, { AMQP_URL: urlOf(user, address) }).start(`exec ${line}`),
      ),
  };
}

/**
 * Waits for programs to succeed, after a signal if one is given. Returns the first one's output.
 */
export async function finish(
  programs: readonly ShellCommand[],
  signal?: Deno.Signal,
): Promise<string> {
  const outputs = await Promise.all(programs.map(async (one) => {
    assert(!signal || !one.hasEnded, `A program has exited: ${one.stderr || one.stdout}`);
    if (signal !== undefined) one.signal(signal);
    const { code, stdout, stderr } = await one.result(longSeconds);
    assertEquals(code, 0, stderr || stdout);
    return stdout;
  }));
  return outputs[0]!;
}

/** Waits until all confirmed messages are received, or no more arrive. */
export async function tally({ directory }: Site): Promise<Tally> {
  const idsIn = (log: string): string[] =>
    Deno.readTextFileSync(`${directory}/${log}.log`).split("\n").slice(0, -1);
  const confirmed = new Set(idsIn("confirmed"));
  for (let stalled = 0, before = Infinity;; await sleep(1_000)) {
    const received = idsIn("received");
    const distinct = new Set(received);
    const lost = confirmed.difference(distinct).size;
    stalled = lost < before ? 0 : stalled + 1;
    before = lost;
    if (lost > 0 && stalled < STALL_SECONDS) continue;
    return { confirmed: confirmed.size, lost, duplicated: received.length - distinct.size };
  }
}
