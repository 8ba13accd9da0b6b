/**
 * Decides whether a node with an empty data directory founds a new cluster, or joins one that has long begun.
 *
 * Its directory cannot tell: either the node starts for the first time, together with the others, or its disk was
 * replaced. In the second case it has forgotten its votes and what it acknowledged, and must not vote as if it had
 * not. So nodes tell each other their **standing** whenever they connect:
 *
 * - The node with the lowest number founds the cluster, once *all* others have said that they are blank. It notes the
 *   founders with their incarnations, which are new after every wipe, and tells them.
 * - A blank node that finds its own incarnation among the founders is one of them. It notes that before it makes
 *   its replicas, so that it goes on with them after a crash.
 * - Any other blank node that meets members of the cluster gets new replicas, which come in as learners
 *   (`replacement.ts`). It passes the list of founders on: a founder that has not begun may meet this node first.
 *
 * A founder becomes a member when it has all of its replicas, and only then runs them. Before that it has promised
 * nothing, and may make them anew.
 *
 * A node that has joined a cluster by `--join` (`join.ts`) founds none.
 *
 * Members that joined later are not in the founders' `--cluster`, but they keep dialing the founders. So the founder
 * waits long enough to be dialed, and does not bootstrap while a member of an existing cluster calls.
 *
 * The first start of a cluster therefore needs all of its nodes; every later one a majority.
 *
 * @module
 */

import type { NodeId } from "../../raft/mod.ts";
import type { Clock, TimerId } from "../../runtime/runtime.ts";
import { untilAborted } from "../../runtime/waiting.ts";
import type { DataDirectory, Founders } from "../../storage/mod.ts";
import type { PeerStanding } from "../../wire/mod.ts";

/** How often a node that waits for others says so, in milliseconds. */
const NEWS_MS = 5_000;

/** How long a call from a member of an existing cluster blocks the bootstrap, in milliseconds. */
const CALL_BLOCKS_MS = 5_000;

/** How long the founder waits for members of an existing cluster, once all initial members are connected. */
export interface BootstrapDelay {
  readonly clock: Clock;
  readonly ms: number;
}

/** How far a node has come with its directory. */
export type FormationStanding = Pick<
  PeerStanding,
  "incarnation" | "isBlank" | "isLost" | "founders"
>;

/** The cluster that a node may found. */
interface FoundedCluster {
  /** Notes that it begins. Resolves when that is on disk. */
  decide(): Promise<void>;
}

/** Decides, once, whether a node founds the cluster. */
export class Formation {
  readonly #nodeId: NodeId;
  readonly #others: readonly NodeId[];
  readonly #directory: DataDirectory;
  readonly #identity: FoundedCluster;
  readonly #announce: () => void;
  readonly #heard = new Map<NodeId, PeerStanding>();
  readonly #decided = Promise.withResolvers<boolean>();
  readonly #delay: BootstrapDelay | undefined;
  #isDeciding = false;
  #hasWaited = false;
  /** Blocks the bootstrap until it fires. */
  #timer: TimerId | undefined;

  constructor(
    nodeId: NodeId,
    members: readonly NodeId[],
    directory: DataDirectory,
    identity: FoundedCluster,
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
    if (standing === "blank") this.#consider();
    else this.#decided.resolve(standing === "founding");
  }

  /** Whether this node is about to found the cluster. Resolves once that is decided, and on disk. */
  get isFounder(): Promise<boolean> {
    return this.#decided.promise;
  }

  /** The standing of this node, as far as the formation goes. */
  get standing(): FormationStanding {
    const { incarnation, standing, founders } = this.#directory.meta;
    return {
      incarnation,
      isBlank: standing === "blank",
      isLost: standing === "lost" || standing === "joining",
      ...(founders && { founders }),
    };
  }

  /** Nodes that are not there yet. */
  get missing(): NodeId[] {
    return this.#others.filter((id) => !this.#heard.has(id));
  }

  /** Another node has told its standing. */
  heard(from: NodeId, standing: PeerStanding): void {
    this.#heard.set(from, standing);
    this.#consider();
  }

  /** The connection from a node is lost: after a restart, it may have another standing. */
  lost(node: NodeId): void {
    this.#heard.delete(node);
  }

  /**
   * A member of an existing cluster, which this node does not know, has dialed it. Returns whether this node has no
   * data, and so may take its membership from the caller.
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
      this.#consider();
    }, ms);
  }

  #consider(): void {
    if (this.#isDeciding || this.#directory.meta.standing !== "blank") return;
    const { incarnation } = this.#directory.meta;
    const all = [...this.#heard.values()];
    const told = all.filter(({ founders }) => founders !== undefined).map((one) => one.founders!);
    const ours = told.find((founders) => founders[this.#nodeId] === incarnation);
    if (ours !== undefined) return this.#decide(true, ours);
    // Members know the founders. A node that has lost everything does not.
    if (all.some((one) => !one.isBlank && !one.isLost)) return this.#decide(false, told[0]);
    if (this.missing.length > 0) return;
    // There was a cluster once, and none of its members is left: nobody founds another one in its place.
    if (all.some((one) => one.isLost)) return this.#decide(false);
    if (this.#others.some((id) => id < this.#nodeId)) return;
    // A blank node that has a member list got it from an existing cluster.
    if (this.#timer !== undefined || all.some((one) => one.members !== undefined)) return;
    const delayMs = this.#delay?.ms ?? 0;
    if (delayMs > 0 && !this.#hasWaited) return this.#block(delayMs);
    const founders: Record<NodeId, string> = { [this.#nodeId]: incarnation };
    for (const [id, one] of this.#heard) founders[id] = one.incarnation;
    this.#decide(true, founders);
  }

  #decide(isFounder: boolean, founders?: Founders): void {
    this.#isDeciding = true;
    this.#note(isFounder, founders).then(() => {
      this.#announce();
      this.#decided.resolve(isFounder);
    }, (error) => this.#decided.reject(error));
  }

  async #note(isFounder: boolean, founders?: Founders): Promise<void> {
    // The cluster goes on with as many shards as it begins with now, whatever the next start says.
    if (isFounder) await this.#identity.decide();
    await this.#directory.setStanding(isFounder ? "founding" : "blank", founders);
  }
}

/**
 * Waits until it is decided whether this node founds the cluster, and tells every few seconds which nodes are missing.
 *
 * @throws The signal's reason when it is aborted.
 */
export async function waitForFormation(
  formation: Formation,
  clock: Clock,
  tell: (missing: readonly NodeId[]) => void,
  signal?: AbortSignal,
): Promise<boolean> {
  const tellAgain = () => {
    tell(formation.missing);
    timer = clock.setTimeout(tellAgain, NEWS_MS);
  };
  let timer = clock.setTimeout(tellAgain, NEWS_MS);
  try {
    return await untilAborted(formation.isFounder, signal);
  } finally {
    clock.clearTimeout(timer);
    formation.close();
  }
}
