/**
 * Reports a `--join` that has no effect because the data directory already belongs to another
 * cluster.
 *
 * @module
 */

import type { MemberList } from "../../queue/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import type { KnownMembers } from "../cluster/members.ts";
import { LogThrottle } from "../common/log_throttle.ts";
import type { Logger } from "../common/logger.ts";

/** The pause between two lookups, in milliseconds. */
const RETRY_MS = 5_000;

const FIX = "To join, export its messages first (flowmq export), " +
  "then restart it with an empty --data directory";

export interface JoinCheckHost {
  readonly members: Pick<KnownMembers, "list" | "others">;
  readonly clock: Clock;
  readonly log: Logger;
  /** Fetches the member list of the cluster that `--join` names. */
  find(): Promise<MemberList | undefined>;
}

/** Compares the cluster of `--join` with the node's own, until they are known to be the same. */
export class JoinCheck {
  readonly #host: JoinCheckHost;
  readonly #throttle: LogThrottle;
  #nextMs = -Infinity;

  constructor(host: JoinCheckHost) {
    this.#host = host;
    this.#throttle = new LogThrottle(host.clock);
  }

  /**
   * The member list from the `--join` addresses. Another cluster's list is ignored, because this
   * node would conclude that it was removed.
   */
  async findOwn(): Promise<MemberList | undefined> {
    const found = await this.#host.find();
    return found?.uid === this.#host.members.list?.uid ? found : undefined;
  }

  /** Call periodically. Never rejects. */
  async check(): Promise<void> {
    const { members, clock, log, find } = this.#host;
    if (members.list === undefined || clock.monotonic() < this.#nextMs) return;
    this.#nextMs = Infinity;
    try {
      if ((await find())?.uid === members.list.uid) return;
      if (this.#throttle.allows("other")) {
        log.error(
          "--join is ignored: the data directory belongs to a different cluster, which this node keeps " +
            `serving. ${FIX}`,
        );
      }
    } catch (error) {
      // A node with peers has already joined, and often keeps `--join` in its command line. The
      // lookup may have failed only for lack of a login, so do not warn.
      if (members.others.length > 0) {
        return log.info("--join is not used: the data directory already belongs to a cluster");
      }
      if (this.#throttle.allows("unknown")) {
        log.warn(`--join is ignored: the data directory belongs to a single-node cluster. ${FIX}`, {
          reason: messageOf(error),
        });
      }
    }
    this.#nextMs = clock.monotonic() + RETRY_MS;
  }
}
