import { assertEquals } from "@std/assert";
import type { ByteStream } from "../../../lib/runtime/runtime.ts";
import {
  concatBytes,
  decodeRelayAddress,
  encodeFrame,
  encodePeerHello,
  encodeReply,
  type Frame,
  frameHeaderBytes,
  FrameParser,
  PeerFrameType,
  peerProtocolVersion,
  PushType,
  relayedFrame,
  relayedLogin,
  RequestType,
} from "../../../lib/wire/mod.ts";
import { membersOf } from "../cluster/_testing.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { denoNodeRuntime } from "../../../lib/runtime/platforms/deno_node_runtime.ts";
import { silentLogger } from "../common/logger.ts";
import { PeerNetwork } from "../peers/peer_network.ts";
import { BufferPool } from "../listeners/buffer_pool.ts";
import { Relays } from "./relay.ts";
import { SendBuffer } from "./send_buffer.ts";
import type { RelayHost } from "./relay_host.ts";
import { IncomingRelay } from "./incoming_relay.ts";
import { OutgoingRelay } from "./outgoing_relay.ts";

const turn = () => new Promise<void>((resolve) => setTimeout(resolve, 0));

/**
 * One end of a connection. Reads bytes supplied by the test, and records the types of written
 * frames.
 */
class End implements ByteStream {
  readonly remoteAddress = "peer";
  readonly taken: number[] = [];
  /** Writes wait for this promise. */
  isFree = Promise.resolve();
  readonly #parser = new FrameParser(({ type }) => this.taken.push(type));
  #arrived: Uint8Array | undefined;
  #isClosed = false;
  #wake: (() => void) | undefined;

  arrive(bytes: Uint8Array): void {
    this.#arrived = bytes;
    this.#wake?.();
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    while (this.#arrived === undefined) {
      if (this.#isClosed) return null;
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
    const bytes = this.#arrived;
    this.#arrived = undefined;
    buffer.set(bytes);
    return bytes.length;
  }

  async write(bytes: Uint8Array): Promise<number> {
    await this.isFree;
    this.#parser.push(bytes);
    return bytes.length;
  }

  close(): void {
    this.#isClosed = true;
    this.#wake?.();
  }
}

function frameOf(bytes: Uint8Array): Frame {
  const frames: Frame[] = [];
  new FrameParser((frame) => frames.push(frame)).push(bytes);
  return frames[0]!;
}

const clientAddress = "node:7400";
const cluster = {
  hello: { clusterId: "c", shardCount: 1 },
  problemWith: () => undefined,
  adopt() {},
};
const theirHello = { protocol: peerProtocolVersion, nodeId: 2, clientAddress, ...cluster.hello };
const hello = encodePeerHello(theirHello);

/** Node 1, connected to node 2. The reverse connection arrives when `accept` is called. */
async function setUp() {
  const there = new End();
  const back = new End();
  const dialer = { connect: () => Promise.resolve(there) };
  const accepted = Promise.withResolvers<End | null>();
  const over = Promise.withResolvers<null>();
  const waiting: Promise<End | null>[] = [accepted.promise, over.promise];
  const listener = {
    address: { hostname: "node-1", port: 7402 },
    accept: () => waiting.shift()!,
    close: () => over.resolve(null),
  };
  let lost = 0;
  const network = new PeerNetwork(
    { nodeId: 1, cluster, clientAddress },
    { ...denoNodeRuntime(), dialer },
    {
      received() {},
      connectionChanged(event) {
        if (event === "receivingLost") lost++;
      },
    },
    silentLogger,
  );
  const outgoing = outgoingOver(network);
  network.start(listener, membersOf(1, 2), () => [{ hostname: "node-2", port: 7402 }]);
  await turn();
  return { there, back, network, outgoing, accept: () => accepted.resolve(back), lost: () => lost };
}

function outgoingOver(connections: unknown) {
  return new OutgoingRelay(
    { connections, random: () => 0 } as unknown as RelayHost,
  );
}

function connectClient(): ClientLink {
  return {
    name: "client",
    relayed: false,
    closed: false,
    waitingBytes: 0,
    flushed: () => Promise.resolve(),
    send() {},
    close() {},
  };
}

Deno.test("a request is relayed only to a node that has a return connection", async () => {
  const { there, back, network, outgoing, accept, lost } = await setUp();
  const link = connectClient();
  const request = frameOf(encodeFrame(RequestType.ping, 0, 1, new Uint8Array([0xa0])));
  const forward = () => outgoing.forward(link, 2, request);
  assertEquals([network.connected(2), network.hasIncoming(2), forward()], [true, false, false]);

  accept();
  await turn();
  assertEquals(forward(), false);
  back.arrive(hello);
  await turn();
  assertEquals([network.hasIncoming(2), forward()], [true, true]);
  await turn();
  assertEquals(there.taken, [
    PeerFrameType.hello,
    PeerFrameType.ping,
    PeerFrameType.relayFrame,
  ]);

  back.close();
  await turn();
  assertEquals([network.connected(2), lost(), forward()], [true, 1, false]);
  await network.close();
  await turn();
});

Deno.test("relay backpressure counts relayed requests, not Raft messages on the same stream", async () => {
  const { there, back, network, outgoing, accept } = await setUp();
  accept();
  await turn();
  back.arrive(hello);
  await turn();
  const link = connectClient();
  const bytes = encodeFrame(RequestType.publish, 0, 1, new Uint8Array(1 << 20));
  const forward = () => outgoing.forward(link, 2, frameOf(bytes));
  const raft = encodeFrame(PeerFrameType.raft, 0, 0, new Uint8Array(1 << 20));
  const sendRaft = () => {
    for (let i = 0; i < 8; i++) network.sendRaft(2, [raft]);
  };
  let free = () => {};
  const block = () => there.isFree = new Promise<void>((resolve) => free = resolve);
  block();
  forward();
  sendRaft();
  assertEquals(outgoing.backpressure(link), undefined);

  for (let i = 0; i < 4; i++) forward();
  let hasRoom = false;
  void outgoing.backpressure(link)!.then(() => hasRoom = true);
  assertEquals(outgoing.backpressure(connectClient()), undefined, "nothing of this one is relayed");
  sendRaft();
  await turn();
  assertEquals(hasRoom, false);
  // The relayed requests are sent while Raft messages for the follower are still queued.
  const isRelayed = () => there.taken.filter((type) => type === PeerFrameType.relayFrame).length;
  while (isRelayed() < 5) {
    free();
    block();
    await turn();
  }
  assertEquals([hasRoom, network.waitingBytes(2) > 4 << 20], [true, true]);
  free();
  await network.close();
  await turn();
});

Deno.test("a link that outlives its closed relay gets a new one", () => {
  const sent: [type: number, connectionId: number][] = [];
  const peers = {
    connected: () => true,
    hasIncoming: () => true,
    waitingBytes: () => 0,
    flushed: () => Promise.resolve(),
    send(_to: number, [head]: Uint8Array[]) {
      // The relayed frame follows the head, and does not matter here.
      const address = decodeRelayAddress(head!.subarray(frameHeaderBytes));
      return sent.push([head![4]!, address.connectionId]) > 0;
    },
  };
  const outgoing = outgoingOver(peers);
  const link = { close() {} } as ClientLink;
  const request = frameOf(encodeFrame(RequestType.ping, 0, 1, new Uint8Array([0xa0])));
  outgoing.forward(link, 2, request);
  outgoing.closeLink(1);
  outgoing.forward(link, 2, request);
  const { relayFrame, relayClose } = PeerFrameType;
  assertEquals(sent, [[relayFrame, 1], [relayClose, 1], [relayFrame, 2]]);
});

Deno.test("a relayed client's token reaches the leader before its first request", () => {
  const seenLogins: [who: string | undefined, isNode: boolean][] = [];
  const host = {
    request: ({ tokenHash, isNode = false }: ClientLink) =>
      void seenLogins.push([tokenHash, isNode]),
    closed() {},
  };
  const incoming = new IncomingRelay(
    host as unknown as ConstructorParameters<typeof IncomingRelay>[0],
  );
  const peers = {
    connected: () => true,
    hasIncoming: () => true,
    waitingBytes: () => 0,
    flushed: () => Promise.resolve(),
    send(_to: number, parts: Uint8Array[]) {
      const { type, payload } = frameOf(concatBytes(parts));
      const address = decodeRelayAddress(payload);
      if (type === PeerFrameType.relayLogin) incoming.login(1, address, relayedLogin(payload));
      else incoming.receive(1, address, relayedFrame(payload));
      return true;
    },
  };
  const outgoing = outgoingOver(peers);
  const request = frameOf(encodeFrame(RequestType.ping, 0, 1, new Uint8Array([0xa0])));
  const ann = { tokenHash: "a".repeat(64) } as ClientLink;
  for (const link of [ann, ann, {} as ClientLink, { isNode: true } as ClientLink]) {
    assertEquals(outgoing.forward(link, 2, request), true);
  }
  const a = ann.tokenHash;
  assertEquals(seenLogins, [
    [a, false],
    [a, false],
    [undefined, false],
    [undefined, true],
  ]);
});

Deno.test("a leader pauses deliveries to a relayed client that is not reading", async () => {
  const connections = {
    connected: () => true,
    hasIncoming: () => true,
    waitingBytes: () => 0,
    flushed: () => Promise.resolve(),
  };
  const served: ClientLink[] = [];
  const leader = new Relays({
    connections: {
      ...connections,
      send(_: number, parts: Uint8Array[]) {
        node.receive(2, frameOf(concatBytes(parts)));
        return true;
      },
    },
    random: () => 0,
    request: (link: ClientLink) => void served.push(link),
  } as unknown as RelayHost);
  const node = new Relays({
    connections: {
      ...connections,
      send(_: number, parts: Uint8Array[]) {
        leader.receive(1, frameOf(concatBytes(parts)));
        return true;
      },
    },
    random: () => 0,
  } as unknown as RelayHost);
  const isTaken = Promise.withResolvers<void>();
  let waitingBytes = 0;
  const slow = {
    get waitingBytes() {
      return waitingBytes;
    },
    flushed: () => isTaken.promise,
    send: (bytes: Uint8Array) => void (waitingBytes += bytes.length),
  } as unknown as ClientLink;
  node.outgoing.forward(slow, 2, frameOf(encodeFrame(RequestType.ping, 0, 1, new Uint8Array(1))));
  const delivery = encodeFrame(PushType.deliver, 0, 0, new Uint8Array(1 << 20));
  let count = 0;
  for (; served[0]!.waitingBytes === 0; count++) served[0]!.send(delivery);
  assertEquals(count, 4);
  let isFlushed = false;
  void served[0]!.flushed().then(() => isFlushed = true);
  await turn();
  assertEquals(isFlushed, false);
  isTaken.resolve();
  await turn();
  assertEquals([isFlushed, served[0]!.waitingBytes], [true, 0]);
});

/**
 * Returns a function that relays one more client, whose node has `buffers`, and returns the
 * leader's link.
 */
function relayedClients(buffers: BufferPool): () => ClientLink {
  const connectionsTo = (receive: (frame: Frame) => boolean) => ({
    connected: () => true,
    hasIncoming: () => true,
    waitingBytes: () => 0,
    flushed: () => Promise.resolve(),
    send: (_: number, parts: Uint8Array[]) => receive(frameOf(concatBytes(parts))),
  });
  const served: ClientLink[] = [];
  const leader: Relays = new Relays({
    connections: connectionsTo((frame) => node.receive(2, frame)),
    random: () => 0,
    request: (link: ClientLink) => void served.push(link),
  } as unknown as RelayHost);
  const node = new Relays({
    connections: connectionsTo((frame) => leader.receive(1, frame)),
    random: () => 0,
  } as unknown as RelayHost);
  return () => {
    const stream = { write: (bytes: Uint8Array) => Promise.resolve(bytes.length) } as ByteStream;
    const credit = new SendBuffer(stream, buffers.open(), () => {});
    const link = { ...connectClient(), credit, send: (bytes: Uint8Array) => credit.send(bytes) };
    node.outgoing.forward(link, 2, frameOf(encodeFrame(RequestType.ping, 0, 1, new Uint8Array(1))));
    return served.pop()!;
  };
}

Deno.test("a response does not use up the credit that was granted for a large message", async () => {
  const link = relayedClients(new BufferPool(4 << 20))();
  await link.credit!.whenAvailable(1 << 20);
  link.send(encodeReply({ kind: "pong" }, 0, 1));
  assertEquals(link.credit!.bytesFor(1 << 20), 1 << 20);
});

Deno.test("the credit of busy consumers of small messages does not starve a large message", async () => {
  const relay = relayedClients(new BufferPool(1 << 20));
  const busy = Array.from({ length: 4 }, relay);
  const deliverAll = async (link: ClientLink): Promise<void> => {
    link.send(encodeFrame(PushType.deliver, 0, 0, new Uint8Array(link.credit!.bytesFor(100))));
    await turn();
    await link.credit!.whenAvailable(100);
  };
  for (const link of busy) await deliverAll(link);
  const { credit } = relay();
  void credit!.whenAvailable(1 << 20);
  for (const link of busy) await deliverAll(link);
  assertEquals(credit!.bytesFor(1 << 20), 1 << 20);
});
