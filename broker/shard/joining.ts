/**
 * Has each new replica of this node ask for its place in the group until it has one, and notices when no node is left that
 * could give it one.
 *
 * @module
 */

import type { NodeId } from "../../raft/mod.ts";
import type { Clock } from "../../runtime/runtime.ts";
import { encodeReplicaFrame } from "../../wire/mod.ts";
import type { KnownMembers } from "../cluster/members.ts";
import type { Logger } from "../common/logger.ts";
import { isSettled } from "../replication/replacement.ts";
import type { Shard } from "./shard.ts";

/** How often a replica asks for its vote, in milliseconds. */
export const JOIN_MS = 250;

/** A node that asked for a vote so long ago, and not again, may have it by now; in milliseconds. */
const ASKED_MS_MAX = 3_000;

/** How long all nodes have to be without a vote before the cluster is given up, in milliseconds. */
const HOPELESS_MS_MAX = 10_000;

/** The node, as its new replicas need it. */
export interface JoiningHost {
  readonly clock: Clock;
  readonly log: Logger;
  /** All nodes. */
  readonly members: KnownMembers;
  send(to: NodeId, parts: readonly Uint8Array[]): void;
  /** This replica has its vote: the files of the lost one before it are not needed any more. */
  joined(shard: Shard): void;
  /** The node cannot go on. */
  fail(error: Error, shard: Shard): void;
}

/** The replicas of one node that wait for a vote. */
export class Joining {
  readonly #host: JoiningHost;
  readonly #joining = new Set<Shard>();
  /** When a node last asked this one for a vote, by the number of the shard. */
  readonly #asked = new Map<number, Map<NodeId, number>>();
  readonly #hopelessSince = new Map<Shard, number>();

  constructor(host: JoiningHost) {
    this.#host = host;
  }

  /** Adds a new replica of this node. */
  add(shard: Shard): void {
    this.#joining.add(shard);
  }

  /** Another node's replica has asked for a vote. */
  noteAsked(shard: number, from: NodeId): void {
    let asked = this.#asked.get(shard);
    if (asked === undefined) this.#asked.set(shard, asked = new Map());
    asked.set(from, this.#host.clock.monotonic());
  }

  /** Asks for votes; called every {@linkcode JOIN_MS}. */
  check(): void {
    const { log, members } = this.#host;
    for (const shard of this.#joining) {
      const { configuration, replica } = shard;
      if (isSettled(configuration, replica)) {
        log.info("The new replica has its place", { shard: shard.id, replica });
        this.#joining.delete(shard);
        this.#hopelessSince.delete(shard);
        this.#host.joined(shard);
        continue;
      }
      for (const to of members.others) {
        this.#host.send(to, [encodeReplicaFrame("join", shard.id, replica)]);
      }
      this.#checkHope(shard);
    }
  }

  /** If every node has lost its replica, none of them can ever lead: then the node ends. */
  #checkHope(shard: Shard): void {
    const { clock, members } = this.#host;
    const nowMs = clock.monotonic();
    let lost = 0;
    for (const askedMs of this.#asked.get(shard.id)?.values() ?? []) {
      if (nowMs - askedMs <= ASKED_MS_MAX) lost++;
    }
    if (lost < members.others.length) return void this.#hopelessSince.delete(shard);
    const since = this.#hopelessSince.get(shard) ?? nowMs;
    this.#hopelessSince.set(shard, since);
    if (nowMs - since < HOPELESS_MS_MAX) return;
    this.#host.fail(
      new Error(
        `Every node has lost its replica of shard ${shard.id}: the cluster cannot go on. What was ` +
          `damaged is kept as lost-shard-${shard.id} in the data directories`,
      ),
      shard,
    );
  }
}
