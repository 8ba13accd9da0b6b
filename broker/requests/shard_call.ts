/**
 * One client request on the shard's leader, with helpers to respond to it.
 *
 * @module
 */

import {
  type CommandFrom,
  declarationOf,
  type Feature,
  FEATURES,
  LEVEL_VERSIONS,
  type Reply,
} from "../../queue/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { Clock } from "../../runtime/runtime.ts";
import {
  type ClientRequest,
  encodeError,
  ErrorCode,
  type ErrorName,
  type Frame,
  type ServerReply,
  type WireLimits,
} from "../../wire/mod.ts";
import type { Denial, Permission } from "../clients/permissions.ts";
import {
  type Applied,
  rejectNotLeader,
  rejectOutcome,
  rejectRequest,
  rejectWithReply,
  respond,
  respondDone,
} from "../clients/responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { KnownCluster } from "../cluster/cluster_identity.ts";
import type { LogThrottle } from "../common/log_throttle.ts";
import type { Logger } from "../common/logger.ts";
import type { Shard } from "../shard/shard.ts";

/** The node services that request handlers need. */
export interface ServingHost {
  readonly nodeId: NodeId;
  readonly cluster: KnownCluster;
  isConnected(node: NodeId): boolean;
  /** The number of active shards. */
  shardCount(): number;
  readonly clock: Clock;
  readonly log: Logger;
  readonly throttle: LogThrottle;
  readonly limits: WireLimits;
  /** Whether publishing to a missing queue creates it. */
  readonly autoCreate: boolean;
}

/** The error message for a request that needs a higher feature level. */
export function featureLevelMessage(level: number, { clusterFacts: agreements }: Shard): string {
  const version = LEVEL_VERSIONS[level];
  if (agreements.isUpgradeHeld) {
    return `This needs FlowMQ ${version}, but a node defers the upgrade (--hold-upgrade). ` +
      "Finalize it with: flowmq cluster upgrade finish";
  }
  return `This requires all nodes to be up and running FlowMQ ${version} or later`;
}

/**
 * Rejects a request above the shard's feature level as unknown, as an older node would. The error
 * is retryable if the level is about to be raised.
 */
export function rejectUnsupported(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
  feature: Feature,
): void {
  const level = FEATURES[feature];
  const { hasBegunTerm, clusterFacts: agreements } = shard;
  const name = hasBegunTerm && !agreements.includes(level) ? "unknownRequest" : "overloaded";
  const isDeferred = name === "unknownRequest" && agreements.isUpgradeHeld;
  const error = {
    code: ErrorCode[name],
    message: featureLevelMessage(level, shard),
    maybeApplied: false,
    ...(isDeferred && { isDeferred }),
  };
  link.send(encodeError(error, frame.shard, frame.correlationId));
}

/** A request that is awaiting its single response. */
export class ShardCall {
  readonly link: ClientLink;
  readonly frame: Frame;
  readonly shard: Shard;
  readonly host: ServingHost;
  readonly #request: ClientRequest;
  readonly #permission: Permission;

  constructor(
    link: ClientLink,
    frame: Frame,
    shard: Shard,
    host: ServingHost,
    request: ClientRequest,
    permission: Permission,
  ) {
    this.link = link;
    this.frame = frame;
    this.shard = shard;
    this.host = host;
    this.#request = request;
    this.#permission = permission;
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
    respond(this.link, this.frame, reply);
  }

  /** Responds that the command was applied. */
  respondDone(applied: Applied): void {
    respondDone(this.link, this.frame, applied);
  }

  reject(name: ErrorName, message: string): void {
    rejectRequest(this.link, this.frame, name, message);
  }

  rejectNotLeader(): void {
    rejectNotLeader(this.link, this.frame, this.shard.leader);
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
    const { level = 0 } = declarationOf(command.kind);
    if (this.shard.machine.level < level) {
      ended?.();
      return this.reject("overloaded", featureLevelMessage(level, this.shard));
    }
    const { backpressure, authorizer } = this.shard;
    const refusal = backpressure.refusalOf(command, (name) => authorizer.canSee(this.link, name));
    if (refusal !== undefined) {
      ended?.();
      this.#warnOfLimit(refusal);
      return this.reject("limitReached", refusal);
    }
    this.shard.proposeCommand(command, (outcome) => {
      ended?.();
      if (outcome.kind !== "applied") return rejectOutcome(this.link, this.frame, outcome);
      if (outcome.reply.kind !== "refused") return applied(outcome);
      const { reason, message } = outcome.reply;
      if (reason === "limitReached") this.#warnOfLimit(message);
      this.rejectWithReply(outcome.reply);
    });
  }

  #warnOfLimit(message: string): void {
    // The numbers in a message vary, and must not defeat the throttle.
    if (!this.host.throttle.allows(message.replaceAll(/[\d.]+/g, ""))) return;
    this.host.log.warn(message, { shard: this.shard.id, client: this.link.name });
  }

  /** Runs `serve` as a linearizable read, after rechecking the client's permissions. */
  read(serve: () => void): void {
    const { link, frame, shard } = this;
    shard.read((current) => {
      if (!current) return rejectNotLeader(link, frame, shard.leader);
      // Wait for pending user changes, because `serve` may propose a command that would follow them
      // in the log.
      shard.access.whenOpen(() => {
        const denial = this.denial();
        if (denial !== undefined) return this.reject(denial.name, denial.message);
        this.readLog(serve);
      });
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

  /** Like `read`, for an asynchronous handler. A failure of `find` is treated as log corruption. */
  readAsync(find: () => Promise<void>): void {
    this.read(() => {
      find().catch((error) => {
        if (!this.#rejectIfDamaged(error)) this.shard.failOnCorruption(error);
      });
    });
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
