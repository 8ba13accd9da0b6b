import type { NodeConfig, PeerTls } from "../../server/broker/common/config.ts";
import { silentLogger } from "../../server/broker/common/logger.ts";
import { startNode } from "../../server/broker/mod.ts";
import {
  type Certificate,
  createAuthority,
  createCertificate,
} from "../../cli/node/certificates.ts";
import { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { Renewable } from "../../lib/runtime/renewable.ts";
import { allocateAddresses } from "../loopback.ts";
import { until } from "../waiting.ts";
import { VirtualWorld } from "../virtual/virtual_world.ts";

const DAY_MS = 86_400_000;

type Security = Pick<NodeConfig, "peerTls" | "peerSecret">;
type Members = NodeConfig["cluster"];

/** A configuration of the second node that the first rejects, and what both nodes log. */
interface Case {
  readonly why: string;
  /** The settings of both nodes. */
  settings(hosts: readonly string[]): Promise<[Security, Security]>;
  /** The second node's view of the membership. */
  readonly members?: (members: Members) => Partial<NodeConfig>;
  readonly said: RegExp;
  /** What the second node logs, if that differs from what the first logs. */
  readonly saidBySecond?: RegExp;
}

/** TLS settings with a certificate for `hosts`. */
async function tlsFor(ca: Certificate, hosts: readonly string[], by = ca): Promise<Security> {
  const peerTls: PeerTls = {
    ...await createCertificate(by, hosts),
    caCerts: [ca.cert],
    endsAtMs: Infinity,
  };
  return { peerTls: new Renewable(peerTls) };
}

/** TLS settings with a certificate whose validity period is shifted by `aheadMs`. */
async function tlsOf(ca: Certificate, host: string, aheadMs: number): Promise<Security> {
  const now = Date.now;
  Date.now = () => now() + aheadMs;
  try {
    return await tlsFor(ca, [host]);
  } finally {
    Date.now = now;
  }
}

const open = (): Promise<[Security, Security]> => Promise.resolve([{}, {}]);
const cannotConnect = /^Node 1 cannot connect to node 2 at [\d.]+:\d+: /.source;

const cases: readonly Case[] = [
  {
    why: "another secret",
    settings: () => Promise.resolve([{ peerSecret: "a" }, { peerSecret: "b" }]),
    said: /^Nodes 1 and 2 have different peer secrets: --peer-secret-file/,
  },
  {
    why: "no secret",
    settings: () => Promise.resolve([{ peerSecret: "a" }, {}]),
    said: /^Node 1 was started with certificates or a secret \(.*\), and node 2 was not$/,
  },
  {
    why: "a certificate that has ended",
    async settings([first, second]) {
      const ca = await createAuthority();
      return [await tlsFor(ca, [first!]), await tlsOf(ca, second!, -400 * DAY_MS)];
    },
    said: new RegExp(
      `${cannotConnect}its certificate has expired, or the clock at node 1 is wrong$`,
    ),
  },
  {
    why: "a certificate that is only valid later",
    async settings([first, second]) {
      const ca = await createAuthority();
      return [await tlsFor(ca, [first!]), await tlsOf(ca, second!, 30 * DAY_MS)];
    },
    said: new RegExp(`${cannotConnect}its certificate is not valid yet, or the clock at node 1`),
  },
  {
    why: "the certificate of another node",
    async settings([first]) {
      const ca = await createAuthority();
      return [await tlsFor(ca, [first!]), await tlsFor(ca, [first!])];
    },
    said: new RegExp(`${cannotConnect}its certificate is for [\\d.]+, .*, not for [\\d.]+$`),
  },
  {
    why: "a certificate of another CA",
    async settings([first, second]) {
      const [ca, other] = [await createAuthority(), await createAuthority()];
      return [await tlsFor(ca, [first!]), await tlsFor(ca, [second!], other)];
    },
    said: new RegExp(`${cannotConnect}its certificate is from a CA that is not trusted at node 1`),
  },
  {
    why: "no certificate",
    async settings([first]) {
      return [await tlsFor(await createAuthority(), [first!]), {}];
    },
    said: new RegExp(`${cannotConnect}it does not use TLS$`),
    saidBySecond: /^Another node uses TLS, but node 2 has no certificate: copy its folder /,
  },
  {
    why: "another list of nodes",
    settings: open,
    members: ([first, second]) => {
      const third = { id: 3, peerAddress: { hostname: "127.0.0.1", port: 9 } };
      return { cluster: [first!, second!, third] };
    },
    said: /^Nodes 1 and 2 were started with different --cluster lists$/,
  },
  {
    why: "the number of another node",
    settings: open,
    members: () => ({ nodeId: 1 }),
    said: /^Node 1 is running at the address of node 2: check its --node and --cluster$/,
  },
  {
    why: "another number of shards, as both are new",
    settings: open,
    members: () => ({ shards: 4 }),
    said: /^Nodes 1 and 2 are new, and were started with different --shards values: 1 and 4$/,
  },
];

for (const { why, settings, members = () => ({}), said, saidBySecond = said } of cases) {
  Deno.test(`a node with ${why} is rejected, and both nodes log why`, async () => {
    const { hosts, ports } = allocateAddresses(2);
    const cluster = hosts.map((hostname, i) => ({
      id: i + 1,
      peerAddress: { hostname, port: ports[i]!.peer },
    }));
    const secured = await settings(hosts);
    const enough = new AbortController();
    const reasons: string[][] = [[], []];
    await using visit = VirtualWorld.enter();
    const { clock, driver } = visit.world;
    const nodes = hosts.map((hostname, i) => {
      const log = {
        ...silentLogger,
        warn: (message: string, { reason }: { reason?: string } = {}) => {
          reasons[i]!.push(reason ?? message);
        },
      };
      const config: NodeConfig = {
        nodeId: i + 1,
        cluster,
        dataDirectory: "/data",
        listen: { hostname, port: 0 },
        peerListen: cluster[i]!.peerAddress,
        log,
        ...secured[i],
        ...(i === 1 && members(cluster)),
      };
      const files = new SimulatedDisk({ clock, random: Math.random });
      return startNode(config, { ...denoNodeRuntime(), clock, files }, enough.signal).catch(
        () => {},
      );
    });
    const isSaid = () =>
      reasons[0]!.some((reason) => said.test(reason)) &&
      reasons[1]!.some((reason) => saidBySecond.test(reason));
    // A node reports a failed dial only after a grace period.
    await driver.hurry(until("both logs say why", isSaid, 600)).catch((error) => {
      throw new Error(JSON.stringify(reasons), { cause: error });
    }).finally(() => enough.abort());
    await Promise.all(nodes);
  });
}
