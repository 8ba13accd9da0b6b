/**
 * Announces this node's state to its peers, from each of its threads.
 *
 * @module
 */

import type { NodeId } from "../../raft/mod.ts";
import { encodePeerStanding, type PeerStanding } from "../../wire/mod.ts";
import type { CalendarClock } from "../cluster/calendar_clock.ts";
import type { KnownMembers } from "../cluster/members.ts";
import type { DiskSpace } from "../common/disk_space.ts";
import type { PeerSender } from "./peer_network.ts";

/** The node state, without the current disk and clock readings. */
export type NodeStanding = Omit<PeerStanding, "isDiskLow" | "diskRoomBytes" | "clockMs">;

export interface StandingHost {
  readonly calendar: Pick<CalendarClock, "clockMs">;
  readonly members: KnownMembers;
  readonly disk: Pick<DiskSpace, "isLow" | "roomBytes">;
  readonly peers: PeerSender;
  /** `undefined` while there is nothing to announce. */
  standing(): NodeStanding | undefined;
}

export class OwnStanding {
  readonly #host: StandingHost;

  constructor(host: StandingHost) {
    this.#host = host;
  }

  /** Sends the node state to all peers. */
  announce(): void {
    for (const id of this.#host.members.others) this.tell(id);
  }

  /** Sends the node state to one peer. */
  tell(to: NodeId): void {
    const { current } = this;
    if (current !== undefined) this.#host.peers.send(to, [encodePeerStanding(current)]);
  }

  get current(): PeerStanding | undefined {
    const { calendar: { clockMs }, disk: { isLow: isDiskLow, roomBytes } } = this.#host;
    const standing = this.#host.standing();
    const room = Number.isFinite(roomBytes) ? { diskRoomBytes: roomBytes } : {};
    return standing && { ...standing, isDiskLow, ...room, clockMs };
  }
}
