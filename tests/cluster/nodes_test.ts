/**
 * Nodes that join, change address and leave while the cluster runs.
 *
 * @module
 */

import { assertEquals, assertInstanceOf, assertRejects } from "@std/assert";
import { type NodeConfig, type RunningNode, startNode } from "../../server/broker/mod.ts";
import { findMembers, joinCluster, JoinRefusedError } from "../../server/broker/node/join.ts";
import { readNodeMeta } from "../../cli/node/serve_node.ts";
import { resolveAddressing } from "../../cli/node/node_addressing.ts";
import { connect } from "../../mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import type { Dialer } from "../../lib/runtime/runtime.ts";
import { sleep } from "../../lib/runtime/waiting.ts";
import { RemovedNodeError } from "../../storage/files/errors.ts";
import { DataDirectory } from "../../storage/mod.ts";
import type { MemberList } from "../../server/queue/mod.ts";
import { allocateAddresses } from "../loopback.ts";
import { until, within } from "../waiting.ts";
import { TestClient } from "./test_cluster.ts";

type Place = ReturnType<typeof newPlace>;

/** Addresses for a node. */
function newPlace() {
  const { hosts: [hostname], ports: [ports] } = allocateAddresses(1);
  return {
    listen: { hostname: hostname!, port: ports!.client },
    peer: { hostname: hostname!, port: ports!.peer },
  };
}

/** Nodes that are started individually, as by `flowmq serve`. */
class Machines implements AsyncDisposable {
  readonly #directory = Deno.makeTempDirSync({ prefix: "flowmq-test-" });
  readonly #running = new Set<RunningNode>();
  readonly #settings: Partial<NodeConfig>;

  constructor(settings: Partial<NodeConfig> = {}) {
    this.#settings = settings;
  }

  path(name: string): string {
    return `${this.#directory}/${name}`;
  }

  /**
   * Starts a node from a data directory at the given addresses.
   *
   * @param other A new node joins this node's cluster.
   * @param flags Additional flags.
   */
  async start(
    name: string,
    { listen, peer }: Place,
    other?: RunningNode,
    flags: Partial<Pick<NodeConfig, "cluster">> & { node?: number } = {},
  ): Promise<RunningNode> {
    const dataDirectory = this.path(name);
    const join = other && [formatAddress(other.clientAddress)];
    const values = {
      node: 1,
      cluster: undefined,
      advertise: undefined,
      join,
      listen,
      peer,
      ...flags,
    };
    const given = new Set(["listen", "peer", ...Object.keys(flags)]);
    const place = () => resolveAddressing(values, given, readNodeMeta(dataDirectory));
    if (place().nodeId === 0) {
      const members = [other!.clientAddress];
      await joinCluster({ dataDirectory, members, peerAddress: peer }, denoNodeRuntime());
    }
    const lookAt = other && [other.clientAddress];
    const node = await startNode({
      ...this.#settings,
      ...place(),
      ...(lookAt && { lookAt }),
      dataDirectory,
      listen,
    });
    this.#running.add(node);
    return node;
  }

  async stop(node: RunningNode): Promise<void> {
    this.#running.delete(node);
    await node.stop();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running].map((node) => this.stop(node)));
    Deno.removeSync(this.#directory, { recursive: true });
  }
}

async function listOf(node: RunningNode): Promise<MemberList | undefined> {
  using client = await TestClient.connect(node.clientAddress);
  return (await client.ask({ kind: "listMembers" }, "memberListReply")).members;
}

/** Waits until every shard has applied all membership changes. */
async function untilSettled(node: RunningNode, count: number): Promise<MemberList> {
  let list: MemberList | undefined;
  await until(`there are ${count} nodes, and all are members`, async () => {
    list = await listOf(node);
    return list?.nodes.length === count && list.nodes.every(({ change }) => change === undefined);
  });
  return list!;
}

Deno.test("one node grows to three, and the others continue when it stops or changes address", async () => {
  await using machines = new Machines({ shards: 2, threads: 2, peerSecret: "s" });
  const first = await machines.start("a", newPlace());
  await using client = await connect(formatAddress(first.clientAddress));
  await client.queue("jobs").publish("from the beginning");
  await until("there is a list", async () => await listOf(first) !== undefined);

  const joined = ["b", "c"].map((name) => machines.start(name, newPlace(), first));
  const [second, third] = await Promise.all(joined) as [RunningNode, RunningNode];
  const { uid, lastId } = await untilSettled(first, 3);
  assertEquals([second.nodeId, third.nodeId].sort(), [2, 3]);
  assertEquals(lastId, 3);
  assertEquals([second.clusterId, third.clusterId], [first.clusterId, first.clusterId]);
  for (const node of [first, second, third]) {
    await until("each node takes part", () => node.status().takesPart === true);
  }

  await machines.stop(second);
  const place = newPlace();
  const moved = await machines.start("b", place);
  assertEquals(moved.nodeId, second.nodeId);
  await until("the list has the new address", async () => {
    const node = (await listOf(third))!.nodes.find(({ id }) => id === moved.nodeId);
    return node!.peerAddress === formatAddress(place.peer);
  });
  await until("the node takes part again", () => moved.status().takesPart === true);

  await machines.stop(first);
  await using other = await connect(formatAddress(third.clientAddress));
  const [message] = await other.queue("jobs").receive({ max: 1, timeoutMs: 20_000 });
  assertEquals(message!.text(), "from the beginning");
  assertEquals((await listOf(moved))!.uid, uid);
});

Deno.test("a node that was stopped while joining gets the same ID", async () => {
  await using machines = new Machines();
  const first = await machines.start("a", newPlace());
  await until("there is a list", async () => await listOf(first) !== undefined);
  const place = newPlace();
  // The cluster has recorded the join, but the node's data directory has not.
  const files = denoNodeRuntime().files;
  const directory = await DataDirectory.open(files, machines.path("b"), {
    nodeId: 0,
    random: Math.random,
  });
  const { incarnation } = directory.meta;
  directory.close();
  using client = await TestClient.connect(first.clientAddress);
  const join = (incarnation: string) => {
    const peerAddress = formatAddress(place.peer);
    return client.ask({ kind: "joinCluster", peerAddress, incarnation }, "joinReply");
  };
  assertEquals((await join(incarnation)).node, 2);
  const second = await machines.start("b", place, first);
  assertEquals(second.nodeId, 2);
  await assertRejects(() => join("of another directory"), Error, "belongs to node 2");
  await assertRejects(
    () => machines.start("c", place, first),
    JoinRefusedError,
    "belongs to node 2",
  );
  await untilSettled(first, 2);
});

Deno.test("a node whose request arrives in parts does not mistake a keepalive for the reply", async () => {
  await using machines = new Machines();
  const first = await machines.start("a", newPlace());
  await until("there is a list", async () => await listOf(first) !== undefined);
  const runtime = denoNodeRuntime();
  // A node sends no keepalive in its first second.
  await until("keepalives are sent", () => runtime.clock.monotonic() > 1_000);
  const dialer: Dialer = {
    async connect(address, signal) {
      const stream = await runtime.dialer.connect(address, signal);
      return {
        remoteAddress: stream.remoteAddress,
        read: (buffer) => stream.read(buffer),
        close: () => stream.close(),
        async write(bytes) {
          await sleep(runtime.clock, 10);
          return stream.write(bytes.subarray(0, Math.ceil(bytes.length / 2)));
        },
      };
    },
  };
  const list = await findMembers({ lookAt: [first.clientAddress] }, { ...runtime, dialer });
  assertEquals(list?.lastId, 1);
});

Deno.test("a node that joined and lost its disk rejoins with the same ID", async () => {
  await using machines = new Machines();
  const first = await machines.start("a", newPlace());
  const place = newPlace();
  await machines.start("b", newPlace(), first);
  const third = await machines.start("c", place, first);
  await untilSettled(first, 3);
  await machines.stop(third);
  Deno.removeSync(machines.path("c"), { recursive: true });
  const again = await machines.start("c", place, first);
  assertEquals(again.nodeId, third.nodeId);
  await until("it takes part again", () => again.status().takesPart === true);
  assertEquals((await listOf(again))!.lastId, 3);
});

Deno.test("a node with an empty disk finds its cluster from an outdated --cluster list", async () => {
  await using machines = new Machines();
  const places = [1, 2, 3].map(newPlace);
  const cluster = places.map(({ peer }, i) => ({ id: i + 1, peerAddress: peer }));
  const start = (node: number) => {
    return machines.start(`${node}`, places[node - 1]!, undefined, { node, cluster });
  };
  const [first, second, third] = await Promise.all([1, 2, 3].map(start)) as RunningNode[];
  await until("there is a list", async () => await listOf(first!) !== undefined);
  const fourth = await machines.start("d", newPlace(), first);
  const fifth = await machines.start("e", newPlace(), first);
  await untilSettled(fourth, 5);
  using client = await TestClient.connect(fourth.clientAddress);
  await client.ask({ kind: "removeNode", node: 1 }, "done");
  await within("it learns that", first!.failed);
  await machines.stop(first!);
  await untilSettled(fourth, 4);
  // A node with an empty disk and its old ID gets an error instead of waiting for a new cluster.
  Deno.removeSync(machines.path("1"), { recursive: true });
  await assertRejects(() => start(1), RemovedNodeError);

  await machines.stop(second!);
  Deno.removeSync(machines.path("2"), { recursive: true });
  const again = await start(2);
  await until("it takes part again", () => again.status().takesPart === true);
  assertEquals(again.clusterId, fifth.clusterId);
  const peers = again.status().peers!.map(({ nodeId }) => nodeId);
  assertEquals(peers, [3, 4, 5]);
  await machines.stop(third!);
  await until("a leader needs it", () => again.status().shards[0]!.leader > 1);
});

Deno.test("a node that cannot reach its peers at their old addresses falls back to --join", async () => {
  await using machines = new Machines();
  const first = await machines.start("a", newPlace());
  const second = await machines.start("b", newPlace(), first);
  const third = await machines.start("c", newPlace(), first);
  await untilSettled(first, 3);
  await Promise.all([first, second, third].map((node) => machines.stop(node)));

  // The first two nodes find each other because one of them is given the other's new address.
  const [one, two] = [newPlace(), newPlace()];
  const cluster = [{ id: second.nodeId, peerAddress: two.peer }];
  const moved = await Promise.all([
    machines.start("a", one, undefined, { cluster }),
    machines.start("b", two),
  ]);
  const last = await machines.start("c", newPlace(), moved[0]);
  for (const node of [...moved, last]) {
    await until("each node takes part", () => node.status().takesPart === true);
  }
});

Deno.test("a removed node exits, and does not restart from its data directory", async () => {
  await using machines = new Machines();
  const first = await machines.start("a", newPlace());
  const place = newPlace();
  const second = await machines.start("b", newPlace(), first);
  const third = await machines.start("c", place, first);
  await untilSettled(first, 3);
  const remove = async ({ nodeId: node }: RunningNode) => {
    using client = await TestClient.connect(first.clientAddress);
    await client.ask({ kind: "removeNode", node }, "done");
  };
  const untilItEnds = async (node: RunningNode) => {
    assertInstanceOf(await within("it learns that", node.failed), RemovedNodeError);
    await machines.stop(node);
  };

  await machines.stop(third);
  await remove(third);
  await untilSettled(first, 2);
  await untilItEnds(await machines.start("c", place));
  await assertRejects(() => machines.start("c", place), RemovedNodeError);
  await remove(second);
  await untilItEnds(second);
  assertEquals((await untilSettled(first, 1)).lastId, 3);
});
