import { assertEquals } from "@std/assert";
import type { ByteStream } from "../../../lib/runtime/runtime.ts";
import { decodePeerState, encodeFrame, FrameParser, PeerFrameType } from "../../../lib/wire/mod.ts";
import { denoNodeRuntime } from "../../../lib/runtime/platforms/deno_node_runtime.ts";
import { membersOf } from "../cluster/_testing.ts";
import { silentLogger } from "../common/logger.ts";
import { NodeStateAnnouncer } from "./node_state_announcer.ts";
import { PeerNetwork } from "./peer_network.ts";

const turn = () => new Promise<void>((resolve) => setTimeout(resolve, 0));

Deno.test("a peer is notified that a disk has recovered, regardless of its backlog", async () => {
  const announced: boolean[] = [];
  const parser = new FrameParser(({ type, payload }) => {
    if (type === PeerFrameType.standing) announced.push(decodePeerState(payload).isDiskLow);
  });
  const over = Promise.withResolvers<null>();
  let isFree = Promise.resolve();
  const stream: ByteStream = {
    remoteAddress: "peer",
    read: () => over.promise,
    async write(bytes) {
      await isFree;
      parser.push(bytes);
      return bytes.length;
    },
    close: () => over.resolve(null),
  };
  const sameCluster = {
    hello: { clusterId: "c", shardCount: 1 },
    problemWith: () => undefined,
    adopt() {},
  };
  const peers = new PeerNetwork(
    { nodeId: 1, cluster: sameCluster, clientAddress: "node:7400" },
    { ...denoNodeRuntime(), dialer: { connect: () => Promise.resolve(stream) } },
    {
      received() {},
      connectionChanged(event, peer) {
        if (event === "connected") announcer.sendTo(peer);
      },
    },
    silentLogger,
  );
  const disk = { isLow: true, writableBytes: Infinity };
  const announcer = new NodeStateAnnouncer({
    memory: { isLow: false, budgets: { portBytes: Infinity, stateBytes: Infinity } },
    members: membersOf(1, 2),
    disk,
    peers,
    nodeState: () => ({
      incarnation: "a",
      isBlank: false,
      isLost: false,
      level: 1,
      life: 1,
      replicas: [],
    }),
  });
  const listener = {
    address: { hostname: "node-1", port: 7402 },
    accept: () => over.promise,
    close() {},
  };
  peers.start(listener, membersOf(1, 2), () => [{ hostname: "node-2", port: 7402 }]);
  await turn();
  assertEquals(announced, [true]);

  const free = Promise.withResolvers<void>();
  isFree = free.promise;
  const entries = encodeFrame(PeerFrameType.raft, 0, 0, new Uint8Array(1 << 20));
  while (peers.sendRaft(2, [entries]));
  disk.isLow = false;
  announcer.announce();
  free.resolve();
  while (peers.waitingBytes(2) > 0) await turn();
  assertEquals(announced, [true, false]);
  await peers.close();
  await turn();
});
