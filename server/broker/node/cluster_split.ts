/**
 * Handles removal notices from peers, and detects that a recovery has split the cluster in two.
 *
 * A notice from the node's own cluster reports a committed removal: every shard has moved its data
 * elsewhere. A notice from a cluster that was recovered without this node
 * (`server/broker/recovery/recover_node.ts`) does not guarantee that the data is safe elsewhere, so
 * it never marks a replica as removed. Instead:
 *
 * - If the original cluster has had a leader since the recovery, it was not lost. The node records
 *   that and keeps running.
 * - Otherwise it stops, so that lost nodes that return together do not revive the original cluster.
 *   It keeps its data, and `flowmq cluster recover --undo` lets it start again.
 *
 * Two survivors that were recovered separately do not dial each other, so a recovered node probes
 * the former members in its `--cluster`.
 *
 * The choice compares dates from different machines. A wrong clock can therefore cause the wrong
 * choice, but no data loss.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { asError, messageOf } from "../../../lib/runtime/thrown.ts";
import { type DataDirectory, LeftOutNodeError } from "../../../storage/mod.ts";
import type { NodeStatus, PeerHello, PeerState, RemovalNotice } from "../../../lib/wire/mod.ts";
import { helloUidOf, isRecoveredFrom, rootOf } from "../cluster/cluster_identity.ts";
import type { Members } from "../cluster/members.ts";
import type { ClusterMember } from "../common/config.ts";
import { LogThrottle } from "../common/log_throttle.ts";
import type { Logger } from "../common/logger.ts";
import { createdAtMs } from "../common/replica_id.ts";

/**
 * How long a node that has not seen the original cluster working since the recovery waits for a
 * peer that has, in milliseconds.
 */
const EVIDENCE_WAIT_MS = 5_000;

/**
 * How long the status reports a node of the other cluster after the last contact, in milliseconds.
 * Peers redial twice per second.
 */
const CONTACT_MS = 3_000;

/** How often a recovered node probes its former members, in milliseconds. */
export const PROBE_MS = 10_000;

/** The last contact with a node of the other cluster. */
interface Contact {
  /** In monotonic time. */
  readonly expiresAtMs: number;
  readonly isRecovered: boolean;
  readonly areBothRecovered?: boolean;
}

export interface SplitHost {
  readonly nodeId: NodeId;
  readonly members: Pick<Members, "list" | "settledCount" | "isRemoved">;
  /** The nodes of `--cluster`. */
  readonly configured: readonly ClusterMember[];
  readonly directory: Pick<DataDirectory, "path" | "meta" | "setSplit">;
  readonly clock: Clock;
  readonly log: Logger;
  /** Whether any shard on this node has a leader. */
  hasLeader(): boolean;
  /** The date of the newest entry in the node's logs. Reads all of them. */
  lastEntryAtMs(): number;
  /** Sends this cluster's identity to the node at a member's address. */
  probe(member: ClusterMember, abort: AbortController): Promise<unknown>;
  /** Marks the directory as removed, and ends the node. */
  removed(): void;
  end(reason: Error): void;
}

/** A notice from a recovered cluster that the node has not acted on yet. */
interface PendingNotice {
  readonly uid: string | undefined;
  /** Activity after this date shows that the original cluster was not lost. */
  readonly recoveredAtMs: number;
  /** In monotonic time. */
  readonly deadlineMs: number;
}

/** One node's view of a split, on either side of it. */
export class ClusterSplit {
  readonly #host: SplitHost;
  readonly #throttle: LogThrottle;
  readonly #contacts = new Map<NodeId, Contact>();
  /** By connected peer: when it last saw the cluster working. */
  readonly #peersActiveAtMs = new Map<NodeId, number>();
  /** When this node last saw the cluster working. */
  #activeAtMs = 0;
  readonly #probes = new Map<AbortController, Promise<unknown>>();
  #pending: PendingNotice | undefined;
  #recording: Promise<void> | undefined;
  #isClosed = false;

  constructor(host: SplitHost) {
    this.#host = host;
    this.#throttle = new LogThrottle(host.clock);
  }

  /**
   * The node state field that announces when this node last saw the cluster working. A peer whose
   * own log is older uses it as evidence that the cluster was not lost.
   */
  get announced(): Pick<PeerState, "activeAtMs"> {
    this.#recordActivity();
    return this.#activeAtMs === 0 ? {} : { activeAtMs: Math.floor(this.#activeAtMs) };
  }

  /** The part of the node's status that reports a split. */
  get report(): Pick<NodeStatus, "split"> {
    const nowMs = this.#host.clock.monotonic();
    const recent = [...this.#contacts].filter(([, { expiresAtMs }]) => nowMs < expiresAtMs);
    if (recent.length === 0) return {};
    const nodes = recent.map(([node]) => node).sort((a, b) => a - b);
    const isRecovered = recent.every(([, one]) => one.isRecovered);
    const areBothRecovered = recent.some(([, one]) => one.areBothRecovered);
    return { split: { nodes, isRecovered, ...(areBothRecovered && { areBothRecovered }) } };
  }

  /** Called every {@linkcode PROBE_MS}. */
  probeFormerMembers(): void {
    const { configured, directory, members, probe } = this.#host;
    const { members: list } = directory.meta;
    if (list === undefined || !isRecoveredUid(list.uid)) return;
    for (const member of configured) {
      const address = formatAddress(member.peerAddress);
      const isReused = list.nodes.some(({ peerAddress }) => peerAddress === address);
      if (!members.isRemoved(member.id) || isReused) continue;
      const abort = new AbortController();
      this.#probes.set(abort, probe(member, abort).then(() => this.#probes.delete(abort)));
    }
  }

  /** Records a probe from a former member that was recovered separately. */
  probed(node: NodeId, { uid: theirs, clusterId }: PeerHello): void {
    const { clock, log, members } = this.#host;
    const own = helloUidOf(clusterId, members.list?.uid);
    if (own === undefined || theirs === undefined || !members.isRemoved(node)) return;
    if (
      rootOf(own) !== rootOf(theirs) || isSameRecovery(own, theirs) || isRecoveredFrom(own, theirs)
    ) {
      return;
    }
    const expiresAtMs = clock.monotonic() + 2 * PROBE_MS + CONTACT_MS;
    this.#contacts.set(node, { expiresAtMs, isRecovered: true, areBothRecovered: true });
    if (!this.#throttle.allows(`${node}`)) return;
    log.error(
      `There are two clusters: node ${node} was recovered separately. ` +
        "For instructions, run: flowmq cluster status",
    );
  }

  /** A former member has connected. Returns the details for its removal notice. */
  onFormerMemberHello({ nodeId, uid: theirs, clusterId, isNew }: PeerHello): RemovalNotice {
    const { clock, directory, members } = this.#host;
    const { uid } = members.list!;
    if (isNew !== true && isRecoveredFrom(helloUidOf(clusterId, uid)!, theirs ?? clusterId)) {
      this.#contacts.set(nodeId, {
        expiresAtMs: clock.monotonic() + CONTACT_MS,
        isRecovered: true,
      });
    }
    // A recovery gives every replica a new, time-based ID, so the newest one is no older than the
    // recovery.
    const recoveredAtMs = createdAtMs(directory.meta.newestReplica ?? 0);
    return { uid, ...(recoveredAtMs === undefined ? {} : { recoveredAtMs }) };
  }

  /** A peer reports that this node is not a member of its cluster. */
  onRemovalNotice(peer: NodeId, notice: RemovalNotice): void {
    if (this.#isClosed || this.#recording !== undefined) return;
    const { clock, directory, hasLeader, log, removed } = this.#host;
    if (this.#isFromOwnCluster(notice)) {
      // Without a uid the sender may be a recovered node, so a node that still has a leader waits
      // until its own log shows the removal.
      if (notice.uid !== undefined || !hasLeader()) removed();
      return;
    }
    const { uid, recoveredAtMs = clock.now() - EVIDENCE_WAIT_MS } = notice;
    this.#contacts.set(peer, { expiresAtMs: clock.monotonic() + CONTACT_MS, isRecovered: false });
    const { split } = directory.meta;
    if (split !== undefined && isSameRecovery(split.uid, uid)) {
      this.#activeAtMs = clock.now();
      if (split.uid === undefined && uid !== undefined) this.#record(uid, false);
      if (!this.#throttle.allows(`${peer}`)) return;
      return log.error(
        `There are two clusters: node ${peer} was recovered without this node, but the ` +
          "original cluster is still running. For instructions, run: flowmq cluster status",
      );
    }
    if (this.#pending === undefined) {
      this.#pending = { uid, recoveredAtMs, deadlineMs: clock.monotonic() + EVIDENCE_WAIT_MS };
      if (!this.#hasEvidence(this.#pending)) this.#readLogs();
    }
    this.check();
  }

  /** A peer of this node's cluster has sent its node state. */
  onNodeState(peer: NodeId, { activeAtMs = 0 }: Pick<PeerState, "activeAtMs">): void {
    this.#peersActiveAtMs.set(peer, activeAtMs);
    this.check();
  }

  /** Forgets the activity that a peer reported, because its connection has closed. */
  lost(peer: NodeId): void {
    this.#peersActiveAtMs.delete(peer);
  }

  /** Acts on a pending notice once the outcome is clear. Called periodically. */
  check(): void {
    this.#recordActivity();
    const pending = this.#pending;
    if (pending === undefined || this.#isClosed) return;
    const { clock, directory: { meta }, members, removed } = this.#host;
    if (this.#hasEvidence(pending)) return this.#record(pending.uid, false);
    // With a quorum, decide at once: it would soon elect a leader, and the cluster would then
    // appear never to have been lost.
    const hasQuorum = meta.standing === "member" &&
      this.#peersActiveAtMs.size + 1 > members.settledCount / 2;
    if (!hasQuorum && clock.monotonic() < pending.deadlineMs) return;
    if (meta.standing !== "blank") return this.#record(pending.uid, true);
    this.#pending = undefined;
    removed();
  }

  /** Ends the probes, and waits for the last write to the directory. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const abort of this.#probes.keys()) abort.abort();
    await Promise.all([this.#recording, ...this.#probes.values()]);
  }

  #isFromOwnCluster({ uid }: RemovalNotice): boolean {
    const { directory: { meta }, members: { list }, nodeId } = this.#host;
    if (uid !== undefined) return list === undefined ? !isRecoveredUid(uid) : uid === list.uid;
    // Without a uid, the notice may follow a removal or a recovery. Assume a removal only if this
    // node has no data or is leaving.
    return meta.standing === "blank" ||
      list?.nodes.find(({ id }) => id === nodeId)?.change === "leaving";
  }

  /** Whether this node or a peer has seen the original cluster working after the recovery. */
  #hasEvidence({ recoveredAtMs }: PendingNotice): boolean {
    this.#recordActivity();
    return Math.max(this.#activeAtMs, ...this.#peersActiveAtMs.values()) > recoveredAtMs;
  }

  #recordActivity(): void {
    const { clock, hasLeader } = this.#host;
    if (hasLeader()) this.#activeAtMs = clock.now();
  }

  /**
   * Reads the time of the last activity from the logs, which are the only record of it after a
   * restart.
   */
  #readLogs(): void {
    const { lastEntryAtMs, log } = this.#host;
    try {
      this.#activeAtMs = Math.max(this.#activeAtMs, lastEntryAtMs());
    } catch (error) {
      log.warn("Cannot read the date of the last log entry", { reason: messageOf(error) });
    }
  }

  #record(uid: string | undefined, isStopped: boolean): void {
    const { directory, end, nodeId } = this.#host;
    this.#pending = undefined;
    this.#recording = directory.setSplit({ ...(uid && { uid }), isStopped }).then(() => {
      if (isStopped) end(new LeftOutNodeError(directory.path, nodeId));
      else this.#recording = undefined;
    }, (error) => end(asError(error)));
  }
}

/**
 * Whether a cluster with this uid has been recovered at some time: see {@linkcode isRecoveredFrom}.
 */
function isRecoveredUid(uid: string): boolean {
  return isRecoveredFrom(uid, rootOf(uid));
}

/**
 * Whether a notice comes from the recorded cluster, or from a later recovery of it. An unknown uid
 * matches any.
 */
function isSameRecovery(recorded: string | undefined, uid: string | undefined): boolean {
  return recorded === undefined || uid === undefined || uid === recorded ||
    isRecoveredFrom(uid, recorded);
}
