/**
 * Peer ports beyond loopback with `--insecure`: what a node without the secret gets, and how an
 * open cluster is closed.
 *
 * @module
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { hashToken } from "../../lib/wire/mod.ts";
import { coreOf } from "../../client/internal.ts";
import { type NodeConfig, type RunningNode, startNode } from "../../server/broker/mod.ts";
import type { Members } from "../../server/broker/cluster/members.ts";
import { PeerGuard } from "../../server/broker/peers/peer_guard.ts";
import { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { type Client, connect, type NodeStatus } from "../../mod.ts";
import { VirtualWorld } from "../virtual/virtual_world.ts";
import { until } from "../waiting.ts";

const IDS = [1, 2, 3];
const secret = { peerSecret: "secret" };
const withAdmin = { ...secret, adminTokenHash: hashToken("admin") };

/** Three nodes whose peer ports are beyond loopback, on the simulated network. */
class Nodes implements AsyncDisposable {
  readonly #visit = VirtualWorld.enter();
  readonly #hosts = IDS.map(() => this.#visit.world.newHost());
  readonly #disks = new Map<number, SimulatedDisk>();
  readonly #running = new Map<number, RunningNode>();
  readonly #ending = new AbortController();
  readonly #starts: Promise<unknown>[] = [];

  static async start(settings: Partial<NodeConfig> = {}): Promise<Nodes> {
    const nodes = new Nodes();
    await Promise.all(IDS.map((id) => nodes.start(id, settings)));
    await nodes.untilConnected();
    return nodes;
  }

  /** Starts or restarts a node, and returns once it reports its status. */
  async start(id: number, settings: Partial<NodeConfig> = {}): Promise<void> {
    await this.stop(id);
    const { world } = this.#visit;
    const { clock, random } = world;
    const cluster = IDS.map((id) => ({
      id,
      peerAddress: { hostname: `192.0.2.${id}`, port: 7402 },
    }));
    const { peerAddress } = cluster[id - 1]!;
    const config: NodeConfig = {
      nodeId: id,
      cluster,
      dataDirectory: "/data",
      listen: { hostname: this.#hosts[id - 1]!, port: 7400 },
      peerListen: peerAddress,
      insecure: true,
      ...settings,
    };
    const files = this.#disks.getOrInsertComputed(id, () => new SimulatedDisk({ clock, random }));
    const { collectGarbage: _collect, giveBackMemory: _giveBack, ...base } = denoNodeRuntime();
    const network = world.networkOf(peerAddress.hostname);
    const runtime = { ...base, ...network, clock, random, files, memoryBytes: () => 1 };
    await new Promise<void>((resolve, reject) => {
      const started = startNode(config, runtime, this.#ending.signal, (node) => {
        this.#running.set(id, node);
        return Promise.resolve(resolve());
      });
      this.#starts.push(started.catch(reject));
    });
  }

  async stop(id: number): Promise<void> {
    await this.#running.get(id)?.stop();
    this.#running.delete(id);
  }

  async wipe(id: number): Promise<void> {
    await this.stop(id);
    this.#disks.delete(id);
  }

  status(id: number): NodeStatus {
    return this.#running.get(id)!.status();
  }

  get openPorts(): number[] {
    return IDS.filter((id) => this.status(id).isPeerPortOpen);
  }

  connect(token?: string): Promise<Client> {
    return connect(this.#hosts.map((host) => `${host}:7400`), token === undefined ? {} : { token });
  }

  untilConnected(): Promise<unknown> {
    const isConnected = (id: number): boolean => {
      const { takesPart, waitsFor, peers } = this.status(id);
      return waitsFor === undefined && takesPart && peers.every((peer) => peer.isConnected);
    };
    return until("all nodes are connected", () => IDS.every(isConnected));
  }

  /** Asserts that a node has no connection after several seconds. Returns the reasons. */
  async assertCutOff(id: number): Promise<string> {
    await this.#visit.world.driver.sleep(5_000);
    const { peers } = this.status(id);
    assertEquals(peers.filter(({ isConnected }) => isConnected), []);
    return peers.map(({ obstacle }) => obstacle).join();
  }

  /** Replaces a node by one without data or a credential, which must not even accept a hello. */
  async assertGetsNothing(id: number): Promise<void> {
    await this.wipe(id);
    await this.start(id);
    await this.assertCutOff(id);
    assertEquals(this.status(id).peers.map(({ address }) => address), [null, null]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#ending.abort();
    await Promise.all(this.#starts);
    await Promise.all(IDS.map((id) => this.stop(id)));
    await this.#visit[Symbol.asyncDispose]();
  }
}

Deno.test("the first user is neither created nor restored while a peer port is open", async () => {
  await using nodes = await Nodes.start();
  await using client = await nodes.connect();
  assertEquals(nodes.openPorts, IDS);
  const problem = "the peer port of nodes 1, 2";
  await assertRejects(() => client.users.add("root", ["admin"]), Error, problem);
  const tokens = [{ hash: hashToken("root"), label: "", createdAtMs: 0 }];
  const users = [{ name: "root", allow: ["admin"], tokens }];
  await assertRejects(
    () => coreOf(client).shards.request("restore users", { kind: "restoreUsers", users }, {}),
    Error,
    "--peer-secret-file",
  );
});

Deno.test("a rolling restart with the secret closes a cluster, and only then creates its admin", async () => {
  await using nodes = await Nodes.start();
  await using client = await nodes.connect("admin");
  for (const id of IDS) {
    assertEquals([nodes.openPorts, await client.users.list()], [IDS, []]);
    await nodes.start(id, withAdmin);
    await nodes.untilConnected();
    await client.queue("jobs").publish(`after node ${id}`);
  }
  await until("all peer ports are closed", () => nodes.openPorts.length === 0);
  assertEquals((await client.users.list()).map(({ name }) => name), ["admin"]);
  await nodes.assertGetsNothing(3);
});

Deno.test("a closed cluster stays closed after all nodes restart with --insecure", async () => {
  await using nodes = await Nodes.start(secret);
  for (const id of IDS) await nodes.stop(id);
  for (const id of [1, 2]) await nodes.start(id, secret);
  await nodes.assertGetsNothing(3);
});

Deno.test("a node with a new disk closes its peer port when it meets one closed member", async () => {
  await using nodes = await Nodes.start(secret);
  await nodes.stop(3);
  await nodes.wipe(2);
  await nodes.start(2, secret);
  await until("node 2 has closed its port", () => !nodes.status(2).isPeerPortOpen);
  await nodes.assertGetsNothing(3);
});

Deno.test("nodes with users that restart without the secret neither accept nor dial a peer", async () => {
  await using nodes = await Nodes.start(withAdmin);
  for (const id of IDS) await nodes.stop(id);
  for (const id of [1, 2]) await nodes.start(id);
  await nodes.assertGetsNothing(3);
  assert((await nodes.assertCutOff(1)).includes("restart it with --peer-secret-file"));
});

Deno.test("a node with an admin token but no secret has no peers, and reports the fix", async () => {
  await using nodes = await Nodes.start();
  await nodes.start(1, { adminTokenHash: hashToken("admin") });
  assert((await nodes.assertCutOff(1)).includes("Node 1 has no peer secret"));
});

Deno.test("a rolled-back member that requires the secret does not close the other peer ports", () => {
  const peerListen = { hostname: "192.0.2.1", port: 7402 };
  const config = { ...secret, nodeId: 1, insecure: true, peerListen } as NodeConfig;
  const guard = new PeerGuard(
    config,
    {},
    {
      members: { others: [2, 3] } as Partial<Members> as Members,
      hasUsers: () => false,
      hasProvedSecret: (peer) => peer === 2,
      usesTls: () => false,
      changed: () => {},
    },
  );
  // The previous version announces neither field.
  guard.onNodeState(2, {});
  guard.onNodeState(3, { isPeerPortClosed: true });
  assert(guard.isOpen);
  guard.onNodeState(2, { isPeerPortClosed: true });
  assert(!guard.isOpen);
});
