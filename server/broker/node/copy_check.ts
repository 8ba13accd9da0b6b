/**
 * Checks whether a data directory that starts at a new address is a copy, before its node talks to
 * any peer.
 *
 * A move and a copy look alike on disk. It is a copy if the node still runs at its listed address,
 * or if `--cluster` puts all other nodes at new addresses while one of them still runs at its
 * listed one.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import type { Address, NodeRuntime } from "../../../lib/runtime/runtime.ts";
import { untilAborted } from "../../../lib/runtime/waiting.ts";
import type { DataDirectory, DataDirectoryMeta } from "../../../storage/mod.ts";
import {
  decodeConnectionError,
  encodePeerHello,
  FrameWriter,
  helloBytesMax,
  type PeerConnectionError,
  PeerFrameType,
  peerProtocolVersion,
  readFrames,
} from "../../../lib/wire/mod.ts";
import { helloUidOf } from "../cluster/cluster_identity.ts";
import { Members } from "../cluster/members.ts";
import { clusterIdOf, type ClusterMember, type NodeConfig } from "../common/config.ts";
import { DuplicateNodeError } from "../peers/duplicates.ts";
import { peerDialer } from "../peers/peer_dialer.ts";
import { sameNumberReason } from "../peers/peer_listener.ts";

/** How long a listed address may take to answer, in milliseconds. */
const PROBE_MS_MAX = 2_000;

/**
 * The listed entry of a node that was started at another address; `undefined` if it has not moved,
 * or is alone.
 */
export function formerEntry(
  { nodeId, cluster }: Pick<NodeConfig, "nodeId" | "cluster">,
  { members }: DataDirectoryMeta,
): ClusterMember | undefined {
  const { nodes } = new Members(nodeId, [], members);
  const [listed, own] = [nodes, cluster].map((list) => list.find(({ id }) => id === nodeId));
  const hasMoved = listed !== undefined && own!.peerAddress.port !== 0 && !isSame(listed, own!);
  return hasMoved && nodes.length > 1 ? listed : undefined;
}

/**
 * Returns the listed addresses that the node must not dial, because originals may come back there.
 *
 * @throws {DuplicateNodeError} If the directory is a copy.
 */
export async function checkNotCopy(
  config: NodeConfig,
  runtime: NodeRuntime,
  directory: DataDirectory,
): Promise<readonly Address[]> {
  const { meta, path } = directory;
  const former = formerEntry(config, meta);
  if (former === undefined) return [];
  const original = `node ${former.id} at ${formatAddress(former.peerAddress)}`;
  if (meta.isCopy === true) {
    throw new DuplicateNodeError(
      `${path} was found to be a copy of ${original}, and cannot take its place (flowmq cluster ` +
        "replace does that with an empty directory)",
    );
  }
  const relocated = relocatedPeers(config, meta, former);
  const [own, ...others] = await Promise.all(
    [former, ...relocated].map((member) => probe(config, runtime, meta, member)),
  );
  if (own !== undefined) {
    // Persist the finding. Otherwise an automatic restart would admit the copy as soon as the
    // original is down.
    await directory.setOrigin({ isCopy: true });
    throw new DuplicateNodeError(`${path} is a copy of ${original}, which is running`);
  }
  // A peer that last saw the process that shut this directory down confirms a move: no original has
  // run since.
  const isMove = meta.stoppedProcess !== undefined &&
    others.some((reply) => reply?.lastProcess === meta.stoppedProcess);
  if (isMove) return [];
  const running = relocated.find((_, i) => others[i] !== undefined);
  if (running === undefined) return relocated.map(({ peerAddress }) => peerAddress);
  throw new DuplicateNodeError(
    `${path} looks like a copy of ${original}: --cluster has only new addresses, but node ${running.id} is ` +
      `running at ${formatAddress(running.peerAddress)}. If this node has moved, correct --cluster`,
  );
}

/**
 * The listed entries of the other nodes in `--cluster`, if it gives every one of them a new
 * address.
 */
function relocatedPeers(
  { nodeId, cluster }: NodeConfig,
  { members, clusterId, firstShards = 0 }: DataDirectoryMeta,
  former: ClusterMember,
): readonly ClusterMember[] {
  const named = cluster.filter(({ id }) => id !== nodeId);
  // If `--cluster` is the initial list with only this node's entry changed, its other addresses are
  // outdated, not new.
  if (clusterIdOf([former, ...named], firstShards) === clusterId) return [];
  const listed = new Members(nodeId, [], members).nodes
    .filter(({ id }) => named.some((node) => node.id === id));
  return listed.some((entry) => named.some((node) => isSame(entry, node))) ? [] : listed;
}

function isSame(a: ClusterMember, b: ClusterMember): boolean {
  return a.id === b.id && formatAddress(a.peerAddress) === formatAddress(b.peerAddress);
}

/**
 * Probes whether a member is running at its listed address, and returns its reply if so. The hello
 * claims the member's own node ID. Every version rejects that without side effects, and gives a
 * distinct reason only if both the cluster and the ID match.
 */
export async function probe(
  config: NodeConfig,
  runtime: NodeRuntime,
  { clusterId, firstShards = 1, members, isPeerTlsRequired = false }: DataDirectoryMeta,
  { id, peerAddress }: { readonly id: NodeId; readonly peerAddress: Address },
  timeout: AbortController = new AbortController(),
): Promise<PeerConnectionError | undefined> {
  // After a disk replacement, the member list can arrive before the cluster id. The list's uid then
  // identifies the cluster.
  const claimedId = clusterId ?? clusterIdOf(config.cluster, firstShards);
  const timer = runtime.clock.setTimeout(() => timeout.abort(), PROBE_MS_MAX);
  try {
    const dialer = peerDialer(config, runtime, () => isPeerTlsRequired);
    const stream = await dialer.connect(peerAddress, timeout.signal);
    try {
      new FrameWriter(stream).send(encodePeerHello({
        protocol: peerProtocolVersion,
        clusterId: claimedId,
        ...(clusterId === null && { isNew: true }),
        shardCount: firstShards,
        uid: helloUidOf(claimedId, members!.uid)!,
        nodeId: id,
        to: id,
        clientAddress: "",
        probeOf: config.nodeId,
      }));
      const reply = new Promise<PeerConnectionError | undefined>((resolve, reject) => {
        readFrames(stream, ({ type, payload }) => {
          if (type === PeerFrameType.obstacle) resolve(decodeConnectionError(payload));
        }, { firstFrameBytesMax: helloBytesMax }).then(() => resolve(undefined), reject);
      });
      const connectionError = await untilAborted(reply, timeout.signal);
      return connectionError?.reason === sameNumberReason(id) ? connectionError : undefined;
    } finally {
      stream.close();
    }
  } catch {
    // An address that does not answer is the normal case after a move.
    return undefined;
  } finally {
    runtime.clock.clearTimeout(timer);
  }
}
