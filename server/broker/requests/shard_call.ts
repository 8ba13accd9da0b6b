/**
 * One client request on the shard's leader, with helpers to respond to it.
 *
 * @module
 */

import {
  type CommandFrom,
  declarationOf,
  LEVEL_VERSIONS,
  type Reply,
  ROW_BYTES,
} from "../../queue/mod.ts";
import type { Verdict } from "../../../format/resources.ts";
import type { NodeId } from "../../../raft/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import {
  type ClientRequest,
  type ErrorName,
  type Frame,
  isReadOnly,
  replyKindOf,
  type RequestKind,
  type ServerReply,
  type WireLimits,
} from "../../../lib/wire/mod.ts";
import { demandOf } from "../admission/commands.ts";
import type { Denial, Permission } from "../clients/permissions.ts";
import type { ResponseBudget } from "../clients/response_budget.ts";
import {
  type Applied,
  rejectNotLeader,
  rejectOutcome,
  rejectRefused,
  rejectRequest,
  rejectWithReply,
  respond,
  STATS_COUNT_MAX,
} from "../clients/responses.ts";
import { rejectMoving } from "../clients/moved_partitions.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { KnownCluster } from "../cluster/cluster_identity.ts";
import type { ClusterClient } from "../cluster/internal_client.ts";
import type { Outages } from "../cluster/shard_host.ts";
import type { Demand, Refusal } from "../common/demand.ts";
import type { LogThrottle } from "../common/log_throttle.ts";
import type { Logger } from "../common/logger.ts";
import type { WhenCollected } from "../common/node_memory.ts";
import type { Shard } from "../shard/shard.ts";
import type { Waiter } from "../reconcilers/reconciler.ts";

/** The node services that request handlers need. */
export interface ServingHost {
  readonly nodeId: NodeId;
  readonly cluster: KnownCluster;
  readonly client: ClusterClient;
  isConnected(node: NodeId): boolean;
  /** The number of active shards. */
  shardCount(): number;
  /** Known only in thread 0, which has the catalog. */
  readonly outages?: Outages | undefined;
  readonly clock: Clock;
  readonly log: Logger;
  readonly throttle: LogThrottle;
  readonly limits: WireLimits;
  /** Whether publishing to a missing queue creates it. */
  readonly autoCreate: boolean;
  /** Refuses if the user has reached its `maxConsumers`. */
  admitConsumer(user: string): Verdict | undefined;
  readonly whenCollected?: WhenCollected;
}

/** Sends a refusal, with the largest owners that the client may see. */
export function refuse(link: ClientLink, frame: Frame, shard: Shard, refusal: Refusal): void {
  const { fix } = shard.admission.explain(refusal, (name) => shard.authorizer.canSee(link, name));
  rejectRefused(link, frame, { ...refusal, fix });
}

/** A step of a handler. Its failure is treated as log corruption. */
type Serve = () => void | Promise<void>;

/** A request that is awaiting its single response. */
export class ShardCall {
  readonly link: ClientLink;
  readonly frame: Frame;
  readonly shard: Shard;
  readonly host: ServingHost;
  readonly #request: ClientRequest;
  readonly #permission: Permission;
  readonly #responses: ResponseBudget;
  readonly #term: number;

  constructor(
    link: ClientLink,
    frame: Frame,
    shard: Shard,
    host: ServingHost,
    request: ClientRequest,
    permission: Permission,
    responses: ResponseBudget,
  ) {
    this.link = link;
    this.frame = frame;
    this.shard = shard;
    this.host = host;
    this.#request = request;
    this.#permission = permission;
    this.#responses = responses;
    this.#term = shard.term;
  }

  /** Authorizes the request again, because the client's permissions may change while it waits. */
  denial(): Denial | undefined {
    return this.shard.authorizer.denial(this.link, this.#request, this.#permission);
  }

  /** Whether a queue is visible to the client. */
  canSee(queue: string): boolean {
    return this.shard.authorizer.canSee(this.link, queue);
  }

  /** Whether the client may create and change a queue. */
  canManage(queue: string): boolean {
    return this.shard.authorizer.allows(this.link, "manage", queue);
  }

  /** Filters partitions to those that are visible to the client. */
  visible(partitionIds: readonly number[]): readonly number[] {
    const { link, shard: { machine, authorizer: permits } } = this;
    if (permits.isUnrestricted(link)) return partitionIds;
    return partitionIds.filter((id) => {
      const identity = machine.identity(id);
      return identity !== undefined && this.canSee(identity.queueName);
    });
  }

  respond(reply: ServerReply): void {
    this.#responses.send(this.link, this.frame, reply);
  }

  /** Responds that the command was applied. */
  respondDone({ term, index }: Applied): void {
    respond(this.link, this.frame, { kind: "done", term, index });
  }

  reject(name: ErrorName, message: string): void {
    if (name !== "partitionNotFound" || !this.#hasMovedMeanwhile) {
      return rejectRequest(this.link, this.frame, name, message);
    }
    rejectMoving(this.link, this.frame);
  }

  /** Whether the partition of a read began to move while the read waited. A retry will find it. */
  get #hasMovedMeanwhile(): boolean {
    const request = this.#request;
    return "partitionId" in request && isReadOnly(this.#kind) &&
      this.shard.machine.locationOf(request.partitionId) !== undefined;
  }

  rejectNotLeader(): void {
    rejectNotLeader(this.link, this.frame, this.shard.leader);
  }

  rejectNoPartition(partitionId: number): void {
    this.reject("partitionNotFound", `Partition ${partitionId} not found in this shard`);
  }

  /**
   * Returns the callback for a wait on a reconciler of shard 0. It runs `next`, unless this node
   * lost the leadership meanwhile, in which case the request may have been applied.
   */
  ifStillLeading(next: () => void): Waiter {
    return (isDone) => {
      if (isDone) return next();
      const message = "The catalog leader changed during the request";
      rejectRequest(this.link, this.frame, "leadershipLost", message, { maybeApplied: true });
    };
  }

  /** Rejects the request if it names too many partitions, and returns whether it did. */
  rejectTooMany({ length }: readonly number[]): boolean {
    if (length <= STATS_COUNT_MAX) return false;
    const message =
      `Too many partitions in one request: ${length} (the limit is ${STATS_COUNT_MAX})`;
    this.reject("invalidArgument", message);
    return true;
  }

  /**
   * Rejects the request if the shard has yet to reach a feature level, and returns whether it did.
   * Clients retry, unless the upgrade is deferred and so waits for an operator.
   */
  rejectAboveLevel(level: number): boolean {
    const isAbove = level > this.shard.machine.level;
    if (!isAbove) return false;
    const version = LEVEL_VERSIONS[level];
    if (this.shard.hasBegunTerm && this.shard.clusterFacts.isUpgradeDeferred) {
      const message = `This needs FlowMQ ${version}, but a node defers the upgrade ` +
        "(--hold-upgrade), or lacks memory for it. Finalize it with: flowmq cluster upgrade finish";
      rejectRequest(this.link, this.frame, "unknownRequest", message, { isDeferred: true });
    } else {
      const message = `This requires all nodes to be up and running FlowMQ ${version} or later`;
      this.reject("overloaded", message);
    }
    return true;
  }

  /** Responds with the state machine's rejection. */
  rejectWithReply(reply: Reply): void {
    rejectWithReply(this.link, this.frame, reply);
  }

  /**
   * Proposes a command. Responds with an error if it is rejected or its outcome is unknown.
   *
   * @param applied Responds once the command is applied.
   * @param ended Called first, whatever the outcome.
   */
  propose(
    command: CommandFrom<"client">,
    applied: (done: Applied) => void = (done) => this.respondDone(done),
    ended?: () => void,
  ): void {
    if (this.rejectAboveLevel(declarationOf(command.kind).level ?? 0)) return ended?.();
    const demand = demandOf(command, this.shard.machine);
    if (demand !== undefined && !this.admit(demand)) return ended?.();
    const release = demand && this.shard.admission.hold(demand);
    this.shard.clients.silent.countPending(this.link, 1);
    this.shard.proposeCommand(command, (outcome) => {
      this.shard.clients.silent.countPending(this.link, -1);
      release?.();
      ended?.();
      if (outcome.kind !== "applied") return rejectOutcome(this.link, this.frame, outcome);
      if (outcome.reply.kind !== "refused") return applied(outcome);
      const { reason, message } = outcome.reply;
      if (reason === "limitReached") this.#warnOfLimit(message);
      this.rejectWithReply(outcome.reply);
    });
  }

  /** Like `propose`, for a command whose reply is of the given kind unless it is rejected. */
  proposeFor<Kind extends Reply["kind"]>(
    kind: Kind,
    command: CommandFrom<"client">,
    applied: (reply: Reply & { kind: Kind }, done: Applied) => void,
    ended?: () => void,
  ): void {
    this.propose(command, (done) => {
      if (done.reply.kind === kind) applied(done.reply as Reply & { kind: Kind }, done);
      else this.rejectWithReply(done.reply);
    }, ended);
  }

  /** Proposes a command that removes something, and responds with the count. */
  proposePurge(command: CommandFrom<"client">, ended?: () => void): void {
    this.proposeFor("purged", command, (reply, { term, index }) => {
      this.respond({ ...reply, term, index });
    }, ended);
  }

  /** Returns whether a demand is admitted, and otherwise rejects the request. */
  admit(demand: Demand): boolean {
    const refusal = this.shard.admission.admit(demand);
    if (refusal === undefined) return true;
    if (refusal.code === "limitReached") this.#warnOfLimit(refusal.problem);
    refuse(this.link, this.frame, this.shard, refusal);
    return false;
  }

  /** The demand of this request while it waits in one of the leader's tables. */
  waitIn(
    waits: Shard["clients"]["longPolls" | "jobWaiters"],
    rows: string,
    partitionId: number,
  ): Demand {
    const { shard } = this;
    const table = () =>
      shard.machine.memory.rows.ofPartition(
        partitionId,
        "waits",
        rows,
        waits.countOf(partitionId),
        waits.use,
      );
    const user = shard.authorizer.userOf(this.link) ?? "";
    return { source: "wait", partitionId, user, memoryBytes: ROW_BYTES.wait, table };
  }

  #warnOfLimit(message: string): void {
    // The numbers in a message vary, and must not defeat the throttle.
    if (!this.host.throttle.allows(message.replaceAll(/[\d.]+/g, ""))) return;
    this.host.log.warn(message, { shard: this.shard.id, client: this.link.name });
  }

  /** Runs `serve` as a linearizable read, after rechecking the client's permissions. */
  read(serve: Serve): void {
    this.shard.read((current) => {
      if (!current) this.rejectNotLeader();
      else if (isReadOnly(this.#kind)) this.whenResponseFits(serve);
      // A write keeps its place among the client's other writes.
      else this.#resume(serve, () => {});
    });
  }

  /** Runs `serve` once the client may take the memory for a response of about `bytes`. */
  whenResponseFits(serve: Serve, bytes?: number): void {
    const build = (end: () => void): void => this.#resume(serve, end);
    this.#responses.whenFits(this.link, this.frame, replyKindOf(this.#kind), build, bytes);
  }

  /** Whether a response of any size could be built now. */
  get hasResponseMemory(): boolean {
    return this.#responses.hasMemory(this.link, replyKindOf(this.#kind));
  }

  /** Packed requests have no call. */
  get #kind(): RequestKind {
    return this.#request.kind as RequestKind;
  }

  /** Continues after a wait, if the leader and the permissions still allow it. Then calls `end`. */
  #resume(serve: Serve, end: () => void): void {
    const { shard } = this;
    // `serve` may propose a command that would follow pending user changes in the log.
    shard.access.whenOpen(async () => {
      try {
        if (!shard.leading || shard.isClosed || shard.term !== this.#term) {
          return this.rejectNotLeader();
        }
        const denial = this.denial();
        if (denial !== undefined) return this.reject(denial.name, denial.message);
        const pending = serve();
        if (pending !== undefined) await pending;
      } catch (error) {
        if (!this.#rejectIfDamaged(error)) shard.failOnCorruption(error);
      } finally {
        end();
      }
    });
  }

  /** Runs `serve`, and rejects the request if it reads a segment that awaits repair. */
  readLog(serve: () => void): void {
    try {
      serve();
    } catch (error) {
      if (!this.#rejectIfDamaged(error)) throw error;
    }
  }

  /** Rejects the request if it failed on a segment that awaits repair. Returns whether it did. */
  #rejectIfDamaged(error: unknown): boolean {
    if (!this.shard.reportDamage(error)) return false;
    this.rejectDamaged(error);
    return true;
  }

  rejectDamaged(error: unknown): void {
    const problem =
      `Cannot read a message: the log of shard ${this.shard.id} has a corrupt segment`;
    if (!this.shard.repair.isBeyondRepair(error)) {
      return this.reject("overloaded", `${problem}. Retry once it is repaired`);
    }
    const fix = "No reachable node has an intact copy: see flowmq cluster status";
    this.reject("messageCorrupt", `${problem}. ${fix}`);
  }
}

/** The shards that new partitions may be placed in. */
export function placementOf(
  { host }: Pick<ShardCall, "host">,
): { shardCount: number; avoidedShards?: number[] } {
  const halted = host.outages?.haltedShards() ??
    [];
  return { shardCount: host.shardCount(), ...(halted.length > 0 && { avoidedShards: halted }) };
}
