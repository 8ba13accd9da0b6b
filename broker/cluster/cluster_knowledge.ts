/**
 * The state that a node derives from its peers' announcements: the cluster clock, the common
 * feature level, and free disk space.
 *
 * @module
 */

import type { NodeId } from "../../raft/mod.ts";
import type { Clock } from "../../runtime/runtime.ts";
import type { PeerStanding } from "../../wire/mod.ts";
import { CalendarClock } from "./calendar_clock.ts";
import { FeatureLevels, understoodBy } from "./feature_levels.ts";
import type { Logger } from "../common/logger.ts";
import type { Members } from "./members.ts";
import { PublishRoom } from "./publish_room.ts";
import type { Rounds } from "../common/rounds.ts";

/** How often a node checks the clocks. */
const CLOCK_CHECK_MS = 1_000;

export class ClusterKnowledge {
  readonly calendar: CalendarClock;
  readonly levels: FeatureLevels;
  readonly room: PublishRoom;
  readonly #ports = new Map<NodeId, Pick<PeerStanding, "clientPorts" | "httpPort">>();

  /**
   * @param isConnected Whether another node can be reached.
   * @param level The feature level that this node announces.
   */
  constructor(
    nodeId: NodeId,
    members: Members,
    clock: Clock,
    log: Logger,
    isConnected: (node: NodeId) => boolean,
    level: () => number,
  ) {
    this.calendar = new CalendarClock(nodeId, () => members.settledCount, clock, log);
    this.levels = new FeatureLevels(members, level);
    this.room = new PublishRoom((node) => node === nodeId || isConnected(node));
    members.watch(() => this.room.keep(members.ids));
  }

  /** Starts updating the cluster clock. */
  begin(rounds: Rounds): void {
    rounds.every(CLOCK_CHECK_MS, () => this.calendar.check());
  }

  /** Handles a peer's node state. */
  heard(from: NodeId, standing: PeerStanding): void {
    const { isDiskLow, diskRoomBytes, clockMs = 0 } = standing;
    this.room.note(from, isDiskLow, diskRoomBytes);
    this.levels.heard(from, standing);
    this.#ports.set(from, standing);
    // Newer versions are polled for their clock instead, so that the age of the reading is known.
    if (understoodBy(standing) < 2) {
      this.calendar.heard(from, { clockMs: clockMs - this.calendar.clockMs });
    }
  }

  /** The client ports of a peer's threads, if it has several. */
  clientPorts(node: NodeId): readonly number[] | undefined {
    return this.#ports.get(node)?.clientPorts;
  }

  httpPort(node: NodeId): number | undefined {
    return this.#ports.get(node)?.httpPort;
  }

  /** Forgets a disconnected peer's state, which may differ after a restart. */
  lost(from: NodeId): void {
    this.#ports.delete(from);
    this.levels.lost(from);
    this.calendar.lost(from);
  }
}
