/**
 * Decides whether a node with an empty data directory bootstraps a new cluster or joins an existing
 * one.
 *
 * The directory alone cannot show whether this is the cluster's first start or the disk was
 * replaced. After a replacement, the node has lost its votes and acknowledged entries, and must not
 * vote under its old identity. Nodes therefore exchange their node state (`PeerState`) whenever
 * they connect:
 *
 * - The node with the lowest ID bootstraps the cluster once *all* others have reported that they
 *   are blank (have an empty directory). It persists and announces the initial members (`founders`)
 *   with their incarnations: directory IDs that change with every wipe.
 * - A blank node that finds its own incarnation in that list is an initial member. It persists this
 *   before it creates its replicas, so that it resumes with them after a crash.
 * - Any other blank node that meets cluster members creates new replicas, which join as learners
 *   (`replacement.ts`). It forwards the list, because an initial member that has not started may
 *   meet this node first.
 *
 * An initial member starts its replicas only after it has created all of them. Until then it has
 * cast no vote and acknowledged no entry, so it may recreate them.
 *
 * A node that joined with `--join` (`join.ts`) never bootstraps.
 *
 * Members that joined later are not in the initial `--cluster`, but they keep dialing the initial
 * members. The bootstrapping node therefore waits long enough to be dialed, and does not proceed
 * while a member of an existing cluster is dialing it.
 *
 * The first start of a cluster thus needs all of its nodes; later starts need a majority.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { Clock, TimerId } from "../../../lib/runtime/runtime.ts";
import { repeat, untilAborted } from "../../../lib/runtime/waiting.ts";
import type { DataDirectory, InitialMembers } from "../../../storage/mod.ts";
import type { PeerState } from "../../../lib/wire/mod.ts";

/** How often a waiting node reports which nodes are missing. */
const REPORT_MS = 5_000;

/**
 * How long a connection attempt by a member of an existing cluster blocks the bootstrap, in
 * milliseconds.
 */
const CALL_BLOCKS_MS = 5_000;

/**
 * How long the bootstrapping node waits for members of an existing cluster, once all initial
 * members are connected.
 */
export interface BootstrapDelay {
  readonly clock: Clock;
  readonly ms: number;
}

/** The bootstrap fields of the node state. */
export type BootstrapState = Pick<
  PeerState,
  "incarnation" | "isBlank" | "isLost" | "founders"
>;

interface BootstrapIdentity {
  /** Persists the cluster identity. */
  decide(): Promise<void>;
}

/** Decides, once, whether a node is an initial member. */
export class Bootstrap {
  readonly #nodeId: NodeId;
  readonly #others: readonly NodeId[];
  readonly #directory: DataDirectory;
  readonly #identity: BootstrapIdentity;
  readonly #announce: () => void;
  readonly #peerStates = new Map<NodeId, PeerState>();
  readonly #decided = Promise.withResolvers<boolean>();
  readonly #delay: BootstrapDelay | undefined;
  #isDeciding = false;
  #hasWaited = false;
  /** The bootstrap is blocked until this timer fires. */
  #timer: TimerId | undefined;

  constructor(
    nodeId: NodeId,
    members: readonly NodeId[],
    directory: DataDirectory,
    identity: BootstrapIdentity,
    announce: () => void,
    delay?: BootstrapDelay,
  ) {
    this.#delay = delay;
    this.#nodeId = nodeId;
    this.#others = members.filter((id) => id !== nodeId);
    this.#directory = directory;
    this.#identity = identity;
    this.#announce = announce;
    const { standing } = directory.meta;
    if (standing === "blank") this.#evaluate();
    else this.#decided.resolve(standing === "founding");
  }

  /**
   * Whether this node is about to bootstrap as an initial member. Resolves once the decision is
   * durable.
   */
  get isInitialMember(): Promise<boolean> {
    return this.#decided.promise;
  }

  get state(): BootstrapState {
    const { incarnation, standing, founders } = this.#directory.meta;
    return {
      incarnation,
      isBlank: standing === "blank",
      isLost: standing === "lost" || standing === "joining",
      ...(founders && { founders }),
    };
  }

  /** The peers whose node state is unknown. */
  get missing(): NodeId[] {
    return this.#others.filter((id) => !this.#peerStates.has(id));
  }

  /** Handles a peer's node state. */
  onNodeState(from: NodeId, state: PeerState): void {
    this.#peerStates.set(from, state);
    this.#evaluate();
  }

  /** Forgets a disconnected peer's state, which may differ after a restart. */
  lost(node: NodeId): void {
    this.#peerStates.delete(node);
  }

  /**
   * Call when an unknown member of an existing cluster dials this node, to postpone the bootstrap.
   * Returns whether this node has no data, and so may adopt the caller's member list.
   */
  calledByMember(): boolean {
    const { standing } = this.#directory.meta;
    if (standing !== "blank" || this.#isDeciding) return standing === "lost";
    this.#block(CALL_BLOCKS_MS);
    return true;
  }

  /** Cancels a pending bootstrap. */
  close(): void {
    this.#isDeciding = true;
    if (this.#timer !== undefined) this.#delay!.clock.clearTimeout(this.#timer);
  }

  #block(ms: number): void {
    if (this.#delay === undefined) return;
    const { clock } = this.#delay;
    if (this.#timer !== undefined) clock.clearTimeout(this.#timer);
    this.#timer = clock.setTimeout(() => {
      this.#timer = undefined;
      this.#hasWaited = this.missing.length === 0;
      this.#evaluate();
    }, ms);
  }

  #evaluate(): void {
    if (this.#isDeciding || this.#directory.meta.standing !== "blank") return;
    const { incarnation } = this.#directory.meta;
    const all = [...this.#peerStates.values()];
    const memberLists = all.filter(({ founders }) => founders !== undefined).map((one) =>
      one.founders!
    );
    const ours = memberLists.find((founders) => founders[this.#nodeId] === incarnation);
    if (ours !== undefined) return this.#decide(true, ours);
    // A peer that is neither blank nor lost belongs to an existing cluster, so join that.
    if (all.some((one) => !one.isBlank && !one.isLost)) return this.#decide(false, memberLists[0]);
    if (this.missing.length > 0) return;
    // A cluster existed, and all of its members are lost. Never bootstrap another in its place.
    if (all.some((one) => one.isLost)) return this.#decide(false);
    if (this.#others.some((id) => id < this.#nodeId)) return;
    // Do not bootstrap while blocked, or if a blank peer has a member list, which it can only have
    // received from an existing cluster.
    if (this.#timer !== undefined || all.some((one) => one.members !== undefined)) return;
    const delayMs = this.#delay?.ms ?? 0;
    if (delayMs > 0 && !this.#hasWaited) return this.#block(delayMs);
    const founders: Record<NodeId, string> = { [this.#nodeId]: incarnation };
    for (const [id, one] of this.#peerStates) founders[id] = one.incarnation;
    this.#decide(true, founders);
  }

  #decide(isInitialMember: boolean, founders?: InitialMembers): void {
    this.#isDeciding = true;
    this.#persist(isInitialMember, founders).then(() => {
      this.#announce();
      this.#decided.resolve(isInitialMember);
    }, (error) => this.#decided.reject(error));
  }

  async #persist(isInitialMember: boolean, founders?: InitialMembers): Promise<void> {
    // Persist the shard count now, so that the flags of a later start cannot change it.
    if (isInitialMember) await this.#identity.decide();
    await this.#directory.setLifecycleState(isInitialMember ? "founding" : "blank", founders);
  }
}

/**
 * Waits for the bootstrap decision, and reports the missing nodes every few seconds.
 *
 * @throws The signal's reason when it is aborted.
 */
export async function waitForBootstrap(
  bootstrap: Bootstrap,
  clock: Clock,
  report: (missing: readonly NodeId[]) => void,
  signal?: AbortSignal,
): Promise<boolean> {
  const stopReports = repeat(clock, REPORT_MS, () => report(bootstrap.missing));
  try {
    return await untilAborted(bootstrap.isInitialMember, signal);
  } finally {
    stopReports();
    bootstrap.close();
  }
}
