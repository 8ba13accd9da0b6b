/**
 * Released nodes under load are upgraded and secured by the steps of "Secure a running cluster" in
 * docs/operations/security.md.
 *
 * The steps matter only beyond loopback, so this file runs itself again in a network namespace that
 * has nothing but the addresses of its nodes.
 *
 * @module
 */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import type { LocalNode, LocalNodeSettings } from "../../cli/local_cluster/local_node.ts";
import { type Client, connect, type ConnectOptions } from "../../mod.ts";
import { type ProcessTest, processTest } from "../process/process_test_case.ts";
import { program } from "../process/program.ts";
import { Workload } from "../process/workload.ts";
import { until } from "../waiting.ts";
import { latestRelease } from "./released_version.ts";

const HOSTS = ["192.0.2.1", "192.0.2.2", "192.0.2.3"];
const SERVERS = HOSTS.map((host) => `${host}:7400`);
const LOAD = { publishers: 1, consumers: 1, ratePerSecond: 200 };

/** How the released nodes are started. */
interface Origin {
  readonly name: string;
  /** Their flags, given a node's folder from `flowmq secure init`. */
  flags(folder: string): string[];
  /** What `cluster upgrade check` reports; `undefined` if it passes. */
  readonly problem?: RegExp;
  readonly hasClientTls?: boolean;
  /** Whether they have users, but no credential for peers. */
  readonly hasOpenUsers?: boolean;
}

const users = (folder: string): string => `--admin-token-file=${folder}/admin.token`;
const clientTls = (folder: string): string[] => [
  `--tls-cert=${folder}/node.pem`,
  `--tls-key=${folder}/node.key`,
];
const peerTls = (folder: string): string[] => [
  `--peer-tls-cert=${folder}/node.pem`,
  `--peer-tls-key=${folder}/node.key`,
  `--peer-tls-ca=${folder}/ca.pem`,
];

const ORIGINS: readonly Origin[] = [
  { name: "no security", flags: () => [], problem: /--listen .* lacks TLS and authentication/ },
  {
    name: "users but no peer secret",
    flags: (folder) => [users(folder)],
    problem: /node 3 would not start: --peer 192.0.2.3:7402 .* lacks TLS/,
    hasOpenUsers: true,
  },
  {
    name: "a peer secret but no peer TLS",
    flags: (folder) => [
      users(folder),
      ...clientTls(folder),
      `--peer-secret-file=${folder}/peer.secret`,
    ],
    problem: /3 problems.*\n- node 1 would not start: --peer .* lacks TLS/,
    hasClientTls: true,
  },
  {
    name: "peer TLS but no peer secret",
    flags: (folder) => [users(folder), ...peerTls(folder)],
    problem: /6 problems.*\n- node 1 would not start: --listen .* lacks TLS/,
  },
  {
    name: "TLS on all ports but no peer secret",
    flags: (folder) => [users(folder), ...clientTls(folder), ...peerTls(folder)],
    problem: /3 problems.*\n- node 1 would not start: --peer .* lacks authentication/,
    hasClientTls: true,
  },
  { name: "full security", flags: (folder) => [`--secure-dir=${folder}`], hasClientTls: true },
];

async function secureUnderLoad({ directory, shell }: ProcessTest, origin: Origin): Promise<void> {
  await shell.output(`flowmq secure init --nodes ${HOSTS.join(",")} --out ${directory}/keys`);
  const keys = `${directory}/keys`;
  const folderOf = (id: number): string => `${keys}/${HOSTS[id - 1]}`;
  /** The additional flags of the nodes that run the current version. */
  const upgraded = new Map<number, readonly string[]>();
  const adapt = (settings: LocalNodeSettings): LocalNodeSettings => ({
    ...settings,
    get serveArguments() {
      const { id, serveArguments } = settings;
      return [...serveArguments, ...origin.flags(folderOf(id)), ...upgraded.get(id) ?? []];
    },
    get program() {
      return upgraded.has(settings.id) ? program : latestRelease.program;
    },
  });
  const ports = HOSTS.map(() => ({ client: 7400, peer: 7402 }));
  await using cluster = await LocalCluster.start({ directory, hosts: HOSTS, ports, adapt });

  const token = await Deno.readTextFile(`${keys}/admin.token`);
  const tls = { caCerts: [await Deno.readTextFile(`${keys}/ca.pem`)] };
  const released = await latestRelease.client();
  const clientsOf = (stack: AsyncDisposableStack, options: ConnectOptions) => {
    return async (name: string): Promise<Client> =>
      stack.use(await released.connect(SERVERS, { name, token, ...options }));
  };
  const access = `-s ${SERVERS.join(",")} --token-file ${keys}/admin.token`;
  const tlsAccess = `${access} --tls-ca ${keys}/ca.pem`;
  const firstAccess = origin.hasClientTls ? tlsAccess : access;

  async function restart(node: LocalNode, flags: string[], work: Workload, how: string) {
    await node.stop();
    upgraded.set(node.id, flags);
    await work.progressed(50);
    await node.start();
    let output = "";
    await until(`the cluster is healthy with node ${node.id}`, async () => {
      const { code, stdout } = await shell.run(`flowmq cluster status ${how}`);
      output = stdout;
      return code === 0;
    });
    await work.progressed(50);
    return output;
  }

  await using firstClients = new AsyncDisposableStack();
  const firstOptions = origin.hasClientTls ? { tls } : {};
  await using first = await Workload.start(clientsOf(firstClients, firstOptions), LOAD);
  const check = await shell.run(`flowmq cluster upgrade check ${firstAccess}`);
  assertEquals(check.code, origin.problem === undefined ? 0 : 1, check.stdout);
  if (origin.problem === undefined) {
    for (const node of cluster.nodes) await restart(node, [], first, firstAccess);
    return await assertLosesNothing(first);
  }
  assertMatch(check.stdout, origin.problem);
  assertMatch(check.stdout, /^First run the new version with --insecure .* Once .* finalized/m);
  assertMatch(check.stdout, /^5\. Restart the nodes one at a time without --insecure/m);

  if (origin.hasOpenUsers) {
    // With --insecure alone, a node that has users gets no peers, also after another restart.
    const node = cluster.node(1);
    upgraded.set(1, ["--insecure"]);
    for (let i = 0; i < 2; i++) {
      await node.stop();
      await node.start();
      await until("the status reports the fix", async () => {
        const { code, stdout } = await shell.run(`flowmq cluster status ${firstAccess}`);
        return code !== 0 && stdout.includes("Node 1 has no peer secret");
      });
    }
  }

  for (const node of cluster.nodes) {
    await shell.output(`cp -rp ${folderOf(node.id)} ${node.settings.dataDirectory}/secure`);
    const status = await restart(node, ["--insecure"], first, firstAccess);
    if (node.id === 3) assert(!status.includes("peer port"), status);
    else if (!origin.hasClientTls) assertMatch(status, /The peer port of nodes? 1.* is open/);
  }

  await using tlsClients = new AsyncDisposableStack();
  await using second = await Workload.start(clientsOf(tlsClients, { tls }), {
    ...LOAD,
    queue: "encrypted",
  });
  await assertLosesNothing(first);
  await firstClients.disposeAsync();
  for (const node of cluster.nodes) await restart(node, [], second, tlsAccess);
  await assertLosesNothing(second);
  await assertRejects(() => connect(SERVERS, { tls }), Error, "authentication");
  assert((await shell.run(`flowmq queue ls ${access} --timeout 2s`)).code !== 0);
}

async function assertLosesNothing(work: Workload): Promise<void> {
  await work.finish();
  assertEquals(work.history.check(), []);
  const { published, confirmed, acked } = work.history.totals;
  assertEquals({ confirmed, acked }, { confirmed: published, acked: published });
}

function inNamespace(script: string, ...args: readonly string[]): Promise<Deno.CommandOutput> {
  return new Deno.Command("unshare", {
    args: ["-rn", "sh", "-c", script, "sh", ...args],
    env: { IS_ISOLATED: "1" },
  }).output();
}

const isIsolated = Deno.env.has("IS_ISOLATED");
const ignore = !isIsolated &&
  (Deno.build.os !== "linux" || !(await inNamespace("ip link")).success);

for (const origin of ORIGINS) {
  const name = `a released cluster with ${origin.name} is upgraded and secured under load`;
  if (isIsolated) {
    processTest(name, { nodes: 0 }, (test) => secureUnderLoad(test, origin));
    continue;
  }
  Deno.test(name, { ignore }, async () => {
    const addresses = HOSTS.map((host) => `ip address add ${host}/32 dev lo`).join(" && ");
    const { success, stdout, stderr } = await inNamespace(
      `ip link set lo up && ${addresses} && exec "$@"`,
      ...[Deno.execPath(), "test", "-A", "--no-check", `--filter=${name}`, import.meta.filename!],
    );
    assert(success, [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join("\n"));
  });
}
