/**
 * Runs the production node on an in-memory disk, without ports.
 *
 * @module
 */

import type { RunningShard } from "../server/broker/common/running_shard.ts";
import { startNodeOn } from "../server/broker/node/node.ts";
import type { RunningNode } from "../server/broker/node/running_node.ts";
import { localStreams } from "../lib/runtime/local_streams.ts";
import { SimulatedDisk } from "../lib/runtime/memory/disk.ts";
import type { Address, Dialer, Listener, NodeRuntime } from "../lib/runtime/runtime.ts";
import type { TestClock } from "./test_clock.ts";

/** The address that the node advertises. It is never resolved. */
export const ADDRESS: Address = { hostname: "test-broker.invalid", port: 7400 };

const MIB = 1 << 20;

/** When the disk is full, publishes are rejected as on a real node. */
const DISK_BYTES = 1024 * MIB;

export interface MemoryNode {
  readonly node: RunningNode;
  /** The only shard. */
  readonly shard: RunningShard;
  readonly disk: SimulatedDisk;
  /** Connects to this node, whatever the address. */
  readonly dialer: Dialer;
}

export async function startMemoryNode(clock: TestClock): Promise<MemoryNode> {
  const { random } = Math;
  const disk = new SimulatedDisk({
    clock: clock.forNode,
    random,
    syncMsMin: 0,
    syncMsMax: 0,
    capacityBytes: DISK_BYTES,
  });
  const runtime: NodeRuntime = {
    clock: clock.forNode,
    random,
    secureRandom: (length) => crypto.getRandomValues(new Uint8Array(length)),
    files: disk,
    listen: unusedListener,
    dialer: { connect: () => Promise.reject(new Error("The test broker has no peers")) },
    processId: 1,
    memoryBytes: () => disk.usedBytes,
  };
  let shard!: RunningShard;
  const peerAddress = { ...ADDRESS, port: 7402 };
  const node = await startNodeOn({
    nodeId: 1,
    cluster: [{ id: 1, peerAddress }],
    dataDirectory: "/data",
    listen: ADDRESS,
    peerListen: peerAddress,
    // Its listeners bind no socket.
    insecure: true,
    // Small segments and frequent snapshots free the memory of acked messages early.
    storage: { segmentBytesMax: MIB, reserveBytes: 0, sparesMax: 0 },
    // The test broker is never restarted, so a last snapshot would only delay its close.
    limits: { snapshotBytes: 4 * MIB, stopSnapshotSteps: Infinity },
    observer: { opened: (opened) => shard = opened, ready() {}, durable() {}, applied() {} },
  }, runtime);
  // The election is over by then, which saves the polling interval of `whenServing()`.
  await clock.whenQuiet();
  await node.whenServing();
  const connect = () => {
    const [clientEnd, nodeEnd] = localStreams("in-process");
    void node.serveClient(nodeEnd);
    return Promise.resolve(clientEnd);
  };
  return { node, shard, disk, dialer: { connect } };
}

function unusedListener(address: Address): Listener {
  const closed = Promise.withResolvers<null>();
  return { address, accept: () => closed.promise, close: () => closed.resolve(null) };
}
