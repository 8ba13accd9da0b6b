/**
 * Starts each default deployment, lists its ports with `ss`, and tries each port without
 * credentials. `closed_by_default_test.ts` runs this in new network, mount and PID namespaces, with
 * `flowmq` on the `PATH`.
 *
 * @module
 */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { sleep } from "../../cli/terminal/waiting.ts";
import { makeToken } from "../../client/basics.ts";
import { connect, type ConnectOptions } from "../../mod.ts";
import { until } from "../waiting.ts";
import { type Deployment, DEPLOYMENTS } from "./default_deployments.ts";
import { IsolatedNetworks } from "./isolated_networks.ts";
import { Shell, type ShellCommand } from "./shell.ts";

const QUEUE = "payroll";
const MESSAGE = "salary-91000";

/** The health checks and the static files. */
const PUBLIC_PATHS = ["/", "/livez", "/readyz", "/openapi.json"];

/** The requests that `/openapi.json` does not list: metrics, and RabbitMQ's management routes. */
const OTHER_PATHS = ["/metrics", "/metrics/targets", "/metrics/detailed?queue=*", "/api/queues"];

/** An open cluster copies its messages to a new node within about a second. */
const STRANGER_MS = 3_000;

type Check = (host: string, caCerts: string[]) => Promise<void>;

/** The check of each known port. */
const PORTS: Readonly<Record<string, Check>> = {
  "tcp 7400": checkClientPort,
  "tcp 7401": checkHttpPort,
  // `checkStranger()` tries this port with a real node.
  "tcp 7402": () => Promise.resolve(),
};

async function assertNoLogin(server: string, caCerts: string[]): Promise<void> {
  const tls = { caCerts };
  await assertRejects(() => connect(server, { tls }), Error, "token");
  await assertRejects(() => connect(server, { tls, token: makeToken() }), Error, "token");
}

async function checkClientPort(host: string, caCerts: string[]): Promise<void> {
  await assertRejects(() => connect(host, { connectTimeoutMs: 500 }));
  await assertNoLogin(host, caCerts);
}

async function checkHttpPort(host: string, caCerts: string[]): Promise<void> {
  using client = Deno.createHttpClient({ caCerts });
  const origin = `https://${host}:7401`;
  const statusOf = async (url: string, init: RequestInit = {}): Promise<number> => {
    const response = await fetch(url, { client, ...init });
    assert(!(await response.text()).includes(MESSAGE), url);
    return response.status;
  };
  for (const path of PUBLIC_PATHS) assertEquals(await statusOf(origin + path), 200, path);
  const api: { paths: Record<string, object> } =
    await (await fetch(`${origin}/openapi.json`, { client })).json();
  const requests = Object.entries(api.paths).flatMap(([path, operations]) =>
    Object.keys(operations).map((method) => [method.toUpperCase(), path] as const)
  ).concat(OTHER_PATHS.map((path) => ["GET", path] as const));
  for (const [method, path] of requests.filter(([, path]) => !PUBLIC_PATHS.includes(path))) {
    const url = origin + path.replaceAll(/\{\w+\}/g, QUEUE);
    assertEquals(await statusOf(url, { method }), 401, `${method} ${path}`);
  }
  const headers = {
    "x-amz-target": "AmazonSQS.ListQueues",
    "content-type": "application/x-amz-json-1.0",
  };
  assertEquals(await statusOf(origin, { method: "POST", headers, body: "{}" }), 403, "SQS");
  const plaintext = await statusOf(`http://${host}:7401/v1/queues`).catch(() => 400);
  assertEquals(plaintext, 400, "HTTP without TLS");
  await assertNoLogin(origin, caCerts);
}

const shell = Shell.withoutProgram(Deno.cwd(), {});
await shell.output("mount -t tmpfs tmpfs /run && ip link set lo up");
await Deno.writeTextFile("hosts", "");
await shell.output("mount --bind hosts /etc/hosts");
const networks = await IsolatedNetworks.make(4);
const flowmq = (await shell.output("command -v flowmq")).trim();

/** The prefix that runs a command on a node's machine. A node on loopback shares this program's. */
function on(machine: number, name = ""): string {
  return name === "127.0.0.1" ? "" : networks.inside(machine + 1).join(" ");
}

/** Runs a node without credentials, and fails if it receives the message. */
async function checkStranger(root: string, machine: number, flags: string): Promise<void> {
  const data = await Deno.makeTempDir({ dir: root });
  const listen = `--listen ${networks.hosts[machine]}:7400`;
  {
    await using node = shell.start(
      `exec ${on(machine)} flowmq serve --insecure --data ${data} ${listen} ${flags}`,
    );
    await until("the stranger is running", () => node.stderr !== "");
    await Promise.race([sleep(STRANGER_MS), node.result()]);
    // A rejected node either keeps trying, or reports that it needs credentials.
    if (node.hasEnded) assertMatch(node.stderr, /TLS|token|secret/);
    assertEquals(node.stdout, "", "the stranger is ready");
  }
  assertEquals((await shell.run(`grep -rl ${MESSAGE} ${data}`)).stdout, "");
}

async function check(root: string, { nodes, names, secure }: Deployment): Promise<void> {
  const entries = names.map((name, machine) => `${networks.hosts[machine]} ${name}\n`);
  await Deno.writeTextFile("hosts", entries.join(""));
  await using stack = new AsyncDisposableStack();
  const running = nodes.map((line, machine): ShellCommand =>
    stack.use(shell.start(`exec ${on(machine, names[machine])} ${line}`))
  );
  for (const node of running) await node.printed(/ ready/);
  const read = (name: string): string => Deno.readTextFileSync(`${secure}/${name}`).trim();
  const caCerts = [read("ca.pem")];
  const admin: ConnectOptions = { token: read("admin.token"), tls: { caCerts } };
  {
    await using client = await connect(names[0]!, admin);
    await client.queue(QUEUE).publish(MESSAGE);
  }

  for (const [machine, name] of names.entries()) {
    const sockets = await shell.output(`${on(machine, name)} ss -Hlntu`);
    const ports = Array.from(sockets.matchAll(/^(\w+) .*?:(\d+) /gm), ([, kind, number]) => {
      return `${kind} ${number}`;
    });
    assertEquals(ports.sort(), Object.keys(PORTS), "Add a check for each new port");
    for (const port of ports) await PORTS[port]!(name, caCerts);
  }
  const strangers = names[0] === "127.0.0.1" ? [] : [checkStranger(root, 3, `--join ${names[0]}`)];
  if (nodes.length === 3) {
    await running[2]![Symbol.asyncDispose]();
    const cluster = names.map((name, index) => `${index + 1}=${name}:7402`).join();
    strangers.push(checkStranger(root, 2, `--node 3 --cluster ${cluster}`));
  }
  await Promise.all(strangers);

  const log = running.map(({ stdout, stderr }) => stdout + stderr).join("");
  const secrets = [read("admin.token"), read("peer.secret"), "PRIVATE KEY"];
  assertEquals(secrets.filter((secret) => log.includes(secret)), []);
  if (nodes.length === 1) assert(log.includes(`${secure}/admin.token`), log);
}

for (const [name, deploy] of Object.entries(DEPLOYMENTS)) {
  const root = `${Deno.cwd()}/${name}`;
  await Deno.mkdir(root);
  const run = (line: string): Promise<string> => shell.output(`set -e; cd ${root}; ${line}`);
  await check(root, await deploy({ root, flowmq, hosts: networks.hosts.slice(0, 3), run }));
  console.log(`${name} is closed`);
}
Deno.exit();
