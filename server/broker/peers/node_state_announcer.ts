/**
 * Announces this node's state to its peers, from each of its threads.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import { encodePeerState, type PeerState } from "../../../lib/wire/mod.ts";
import type { KnownMembers } from "../cluster/members.ts";
import type { DiskSpace } from "../common/disk_space.ts";
import type { PeerSender } from "./peer_network.ts";
import type { NodeMemory } from "../common/node_memory.ts";

/** The node state, without the current disk and memory readings. */
export type LocalNodeState = Omit<
  PeerState,
  "isDiskLow" | "diskRoomBytes" | "isMemoryLow" | "stateBytesMax"
>;

export interface AnnouncerHost {
  readonly members: KnownMembers;
  readonly disk: Pick<DiskSpace, "isLow" | "writableBytes">;
  readonly memory: Pick<NodeMemory, "isLow" | "budgets">;
  readonly peers: PeerSender;
  /** `undefined` while there is nothing to announce. */
  nodeState(): LocalNodeState | undefined;
}

export class NodeStateAnnouncer {
  readonly #host: AnnouncerHost;

  constructor(host: AnnouncerHost) {
    this.#host = host;
  }

  /** Sends the node state to all peers. */
  announce(): void {
    for (const id of this.#host.members.others) this.sendTo(id);
  }

  /** Sends the node state to one peer. */
  sendTo(to: NodeId): void {
    const { current } = this;
    if (current !== undefined) this.#host.peers.send(to, [encodePeerState(current)]);
  }

  get current(): PeerState | undefined {
    const { disk: { isLow: isDiskLow, writableBytes: roomBytes } } = this.#host;
    const nodeState = this.#host.nodeState();
    const freeSpace = Number.isFinite(roomBytes) ? { diskRoomBytes: roomBytes } : {};
    const { isLow: isMemoryLow, budgets: { stateBytes: stateBytesMax } } = this.#host.memory;
    const memory = Number.isFinite(stateBytesMax) ? { isMemoryLow, stateBytesMax } : {};
    return nodeState && { ...nodeState, isDiskLow, ...freeSpace, ...memory };
  }
}
