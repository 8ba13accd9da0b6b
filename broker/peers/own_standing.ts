/**
 * What a node tells the others about itself, in each of its threads.
 *
 * @module
 */

import type { NodeId } from "../../raft/mod.ts";
import { encodePeerStanding, type PeerStanding } from "../../wire/mod.ts";
import type { CalendarClock } from "../cluster/calendar_clock.ts";
import type { KnownMembers } from "../cluster/members.ts";
import type { DiskSpace } from "../common/disk_space.ts";
import type { PeerSender } from "./peer_network.ts";

/** What a node has to tell, besides how its disk and its clock are at the moment. */
export type NodeStanding = Omit<PeerStanding, "isDiskLow" | "diskRoomBytes" | "clockMs">;

/** Where the standing of a node comes from. */
export interface StandingHost {
  readonly calendar: Pick<CalendarClock, "clockMs">;
  /** All nodes. */
  readonly members: KnownMembers;
  readonly disk: Pick<DiskSpace, "isLow" | "roomBytes">;
  readonly peers: PeerSender;
  /** `undefined` as long as nothing is told. */
  standing(): NodeStanding | undefined;
}

/** See the module comment. */
export class OwnStanding {
  readonly #host: StandingHost;

  constructor(host: StandingHost) {
    this.#host = host;
  }

  /** Tells all other nodes how far this one has come. */
  announce(): void {
    for (const id of this.#host.members.others) this.tell(id);
  }

  /** Tells one of them. */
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
