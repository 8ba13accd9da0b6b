import { assertEquals } from "@std/assert";
import type { ByteStream } from "../../../lib/runtime/runtime.ts";
import {
  encodeFrame,
  encodePeerHello,
  PeerFrameType,
  peerProtocolVersion,
} from "../../../lib/wire/mod.ts";
import { denoNodeRuntime } from "../../../lib/runtime/platforms/deno_node_runtime.ts";
import { membersOf } from "../cluster/_testing.ts";
import { silentLogger } from "../common/logger.ts";
import { type PeerEvents, PeerNetwork } from "./peer_network.ts";
import { PeerProofs } from "./peer_proof.ts";

const delay = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

/** The accepting side of a connection. */
class Incoming implements ByteStream {
  readonly remoteAddress = "peer";
  closed = false;
  #bytes: Uint8Array[] = [];
  #wake: (() => void) | undefined;

  /** Delivers bytes from the peer. */
  arrives(bytes: Uint8Array): Promise<void> {
    this.#bytes.push(bytes);
    this.#wake?.();
    return delay(0);
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    while (this.#bytes.length === 0) {
      if (this.closed) return null;
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
    const bytes = this.#bytes.shift()!;
    buffer.set(bytes);
    return bytes.length;
  }

  write(bytes: Uint8Array): Promise<number> {
    return Promise.resolve(bytes.length);
  }

  close(): void {
    this.closed = true;
    this.#wake?.();
  }
}

const clientAddress = "peer:7400";
/** How often node 1 was offered a peer's cluster identity. */
let lessons = 0;
const cluster = {
  hello: { clusterId: "c", shardCount: 1 },
  problemWith: () => undefined,
  adopt: () => void lessons++,
};
const theirHello = { protocol: peerProtocolVersion, nodeId: 2, clientAddress, ...cluster.hello };
const hello = encodePeerHello(theirHello);
const stateFrame = (shard: number) => encodeFrame(PeerFrameType.standing, shard, 0);

/** The authenticator of another node. */
const proofsOf = (node: number, secret = "secret") =>
  new PeerProofs(node, secret, denoNodeRuntime().secureRandom);

/** Node 1, with two connections from node 2, which has abandoned the first. */
async function setUp(proofs?: PeerProofs) {
  const receivedShards: number[] = [];
  let lost = 0;
  const moves: string[] = [];
  const events: PeerEvents = {
    received: (_, { shard }) => receivedShards.push(shard),
    moved: (peer, address) => moves.push(`${peer} ${address}`),
    connectionChanged(event) {
      if (event === "receivingLost") lost++;
    },
  };
  const dialer = { connect: () => Promise.reject(new Error("Nobody is there")) };
  const runtime = { ...denoNodeRuntime(), dialer };
  const network = new PeerNetwork(
    { nodeId: 1, cluster, clientAddress },
    runtime,
    events,
    silentLogger,
    proofs,
  );
  const older = new Incoming();
  const newer = new Incoming();
  const waiting: ByteStream[] = [older, newer];
  let close = () => {};
  const listener = {
    address: { hostname: "node-1", port: 7402 },
    accept: () => {
      const next = waiting.shift();
      if (next !== undefined) return Promise.resolve(next);
      return new Promise<null>((resolve) => close = () => resolve(null));
    },
    close: () => close(),
  };
  const members = membersOf(1, 2);
  network.start(listener, members, (id) => [{ hostname: `node-${id}`, port: 7402 }]);
  await delay(0);
  return { network, members, moves, older, newer, heard: receivedShards, lost: () => lost };
}

Deno.test("a late hello does not replace a newer connection", async () => {
  const { network, older, newer, heard: receivedShards, lost } = await setUp();
  await newer.arrives(hello);
  await newer.arrives(stateFrame(11));
  await older.arrives(hello);
  await older.arrives(stateFrame(22));
  await newer.arrives(stateFrame(33));
  assertEquals([receivedShards, lost(), older.closed, newer.closed], [[11, 33], 0, true, false]);
  await network.close();
  await delay(50);
});

Deno.test("a late hello is ignored even if the newer connection broke", async () => {
  const { network, older, newer, heard: receivedShards } = await setUp();
  await newer.arrives(hello);
  newer.close();
  await delay(0);
  await older.arrives(hello);
  await older.arrives(stateFrame(22));
  assertEquals([receivedShards, older.closed], [[], true]);
  await network.close();
  await delay(50);
});

Deno.test("a rejected peer is disconnected, and its later frames are dropped", async () => {
  const { network, older, heard: receivedShards, lost } = await setUp();
  const reason = "Node 2 is too old";
  await older.arrives(hello);
  await older.arrives(stateFrame(11));
  network.rejectPeer(2, reason);
  await older.arrives(stateFrame(22));
  assertEquals([receivedShards, lost(), network.hasIncoming(2)], [[11], 1, false]);
  assertEquals(network.connectionError(2), reason);
  await network.close();
  await delay(50);
});

Deno.test("a newer connection replaces an older one", async () => {
  const { network, older, newer, heard: receivedShards, lost } = await setUp();
  await older.arrives(hello);
  await older.arrives(stateFrame(11));
  await newer.arrives(hello);
  await older.arrives(stateFrame(22));
  await newer.arrives(stateFrame(33));
  assertEquals([receivedShards, lost(), older.closed], [[11, 33], 1, true]);
  await network.close();
  await delay(50);
});

Deno.test("a node announces its address, which must be signed if there is a peer secret", async () => {
  const open = await setUp();
  await open.older.arrives(encodePeerHello({ ...theirHello, peerAddress: "b:7402" }));
  await open.network.close();
  const secured = await setUp(proofsOf(1));
  const { older, newer, network, moves } = secured;
  const theirs = { ...theirHello, peerAddress: "b:7402", challenge: new Uint8Array(32) };
  await older.arrives(
    encodePeerHello({ ...theirs, seal: proofsOf(2, "guessed").signAddress("b:7402")! }),
  );
  assertEquals([open.moves, moves], [["2 b:7402"], []]);
  await newer.arrives(encodePeerHello({ ...theirs, seal: proofsOf(2).signAddress("b:7402")! }));
  assertEquals(moves, ["2 b:7402"]);
  await network.close();
  await delay(50);
});

Deno.test("a removed node is disconnected, and a new one is dialed", async () => {
  const { network, members, older, newer, heard: receivedShards, lost } = await setUp();
  await older.arrives(hello);
  await older.arrives(stateFrame(11));
  const nodes = [1, 3].map((id) => ({ id, peerAddress: `node-${id}:7402` }));
  members.follow({ uid: "u", revision: 2, nodes, lastId: 3, followed: [2] });
  await older.arrives(stateFrame(22));
  assertEquals(
    [receivedShards, lost(), older.closed, network.hasIncoming(2)],
    [[11], 1, true, false],
  );
  await newer.arrives(encodePeerHello({ ...theirHello, nodeId: 3 }));
  assertEquals(network.hasIncoming(3), true);
  await network.close();
  await delay(50);
});

Deno.test("an impostor is ignored, and does not replace the real node", async () => {
  const [own, other] = [proofsOf(1), proofsOf(2)];
  const { network, older: real, newer: stranger, heard: receivedShards, lost } = await setUp(own);
  lessons = 0;
  const greet = (challenge: Uint8Array) => encodePeerHello({ ...theirHello, challenge });
  await real.arrives(greet(other.challengeFor(1)));
  other.challenged(1, own.challengeFor(2));
  for (let i = 0; i < 2; i++) {
    await real.arrives(encodeFrame(PeerFrameType.proof, 0, 0, other.responsesTo(1)[0]));
  }
  await real.arrives(stateFrame(11));
  await stranger.arrives(greet(new Uint8Array(32)));
  await stranger.arrives(encodeFrame(PeerFrameType.proof, 0, 0, new Uint8Array(32)));
  assertEquals(
    [stranger.closed, network.hasIncoming(2)],
    [false, true],
    "it may be the wrong answer",
  );
  await stranger.arrives(stateFrame(22));
  await real.arrives(stateFrame(33));
  assertEquals([receivedShards, lost(), real.closed, stranger.closed], [[11, 33], 0, false, true]);
  assertEquals(lessons, 1, "a stranger teaches nothing");
  await network.close();
  await delay(50);
});

Deno.test("a node with peer authentication and one without do not connect", async () => {
  const { network, older, newer } = await setUp(proofsOf(1));
  await older.arrives(hello);
  assertEquals(older.closed, true);
  newer.close();
  await network.close();
  const open = await setUp();
  const asking = encodePeerHello({ ...theirHello, challenge: new Uint8Array(32) });
  await open.older.arrives(asking);
  assertEquals(open.older.closed, true);
  await open.network.close();
  await delay(50);
});

Deno.test("a peer's address may change while it is being dialed", async () => {
  const dialled = Promise.withResolvers<ByteStream>();
  const up = Promise.withResolvers<number>();
  const runtime = { ...denoNodeRuntime(), dialer: { connect: () => dialled.promise } };
  const ignore = () => {};
  const network = new PeerNetwork({ nodeId: 1, cluster, clientAddress }, runtime, {
    received: ignore,
    connectionChanged(event, peer) {
      if (event === "connected") up.resolve(peer);
    },
  }, silentLogger);
  const listener = {
    address: { hostname: "node-1", port: 1 },
    accept: () => Promise.resolve(null),
  };
  const members = membersOf(1, 2);
  let address: { hostname: string; port: number } | undefined = { hostname: "node-2", port: 2 };
  network.start(
    { ...listener, close: ignore },
    members,
    () => address === undefined ? [] : [address],
  );
  address = undefined;
  dialled.resolve(new Incoming());
  assertEquals(await up.promise, 2);
  await network.close();
  await delay(0);
});
