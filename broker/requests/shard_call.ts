/**
 * One request of a client on the node that leads its shard, and the usual ways to answer it.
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
import type { ClientRequest, ErrorName, Frame, ServerReply, WireLimits } from "../../wire/mod.ts";
import {
  answer,
  answerDone,
  type Applied,
  refuse,
  refuseNotLeader,
  refuseOutcome,
  refuseReply,
} from "../clients/answers.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { KnownCluster } from "../cluster/cluster_identity.ts";
import type { LogThrottle } from "../common/log_throttle.ts";
import type { Logger } from "../common/logger.ts";
import type { PublishRoom } from "../cluster/publish_room.ts";
import type { Shard } from "../shard/shard.ts";

/** What it takes to serve requests, besides the shard that they are about. */
export interface ServingHost {
  readonly nodeId: NodeId;
  /** Which cluster this is. */
  readonly cluster: KnownCluster;
  /** Whether another node can be reached. */
  isConnected(node: NodeId): boolean;
  /** How many shards work. */
  shardCount(): number;
  readonly clock: Clock;
  readonly log: Logger;
  readonly throttle: LogThrottle;
  readonly room: PublishRoom;
  readonly limits: WireLimits;
  /** Publishing to a queue that does not exist makes it. */
  readonly autoCreate: boolean;
}

/** Why something is not written yet that takes a feature level. */
export function neededFor(level: number, { agreements }: Shard): string {
  if (agreements.isUpgradeHeld) {
    return `A node holds off what came with FlowMQ ${
      LEVEL_VERSIONS[level]
    } (--hold-upgrade): flowmq cluster upgrade finish ends that`;
  }
  return `This can be done when all nodes are there and have FlowMQ ${
    LEVEL_VERSIONS[level]
  } or later`;
}

/** Refuses what older nodes do not know, as these do themselves, unless that is about to change. */
export function refuseUnknown(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
  feature: Feature,
): void {
  const level = FEATURES[feature];
  const { hasBegunTerm, agreements } = shard;
  const name = hasBegunTerm && !agreements.includes(level) ? "unknownRequest" : "overloaded";
  refuse(link, frame, name, neededFor(level, shard));
}

/** A request that waits for its one answer. */
export class ShardCall {
  readonly link: ClientLink;
  readonly frame: Frame;
  readonly shard: Shard;
  readonly host: ServingHost;
  readonly #request: ClientRequest;

  constructor(
    link: ClientLink,
    frame: Frame,
    shard: Shard,
    host: ServingHost,
    request: ClientRequest,
  ) {
    this.link = link;
    this.frame = frame;
    this.shard = shard;
    this.host = host;
    this.#request = request;
  }

  /** Whether the client may know of a queue. */
  sees(queue: string): boolean {
    return this.shard.permits.sees(this.link, queue);
  }

  /** Whether the client may make and change a queue. */
  manages(queue: string): boolean {
    return this.shard.permits.allows(this.link, "manage", queue);
  }

  /** Of some partitions, those that the client may know of. */
  visible(partitionIds: readonly number[]): readonly number[] {
    const { link, shard: { machine, permits } } = this;
    if (permits.isFree(link)) return partitionIds;
    return partitionIds.filter((id) => {
      const identity = machine.identity(id);
      return identity !== undefined && this.sees(identity.queueName);
    });
  }

  answer(reply: ServerReply): void {
    answer(this.link, this.frame, reply);
  }

  /** Answers that the command was applied, and nothing more. */
  answerDone(applied: Applied): void {
    answerDone(this.link, this.frame, applied);
  }

  refuse(name: ErrorName, message: string): void {
    refuse(this.link, this.frame, name, message);
  }

  /** This node leads the shard no longer. */
  refuseNotLeader(): void {
    refuseNotLeader(this.link, this.frame, this.shard.leader);
  }

  /** Answers with the machine's reason not to do what was asked. */
  refuseReply(reply: Reply): void {
    refuseReply(this.link, this.frame, reply);
  }

  /**
   * Proposes a command. If it is refused, or its fate is unknown, the client is told so.
   *
   * @param applied Answers once the command is applied.
   * @param ended Called first, whatever became of the command.
   */
  propose(
    command: CommandFrom<"client">,
    applied: (done: Applied) => void = (done) => this.answerDone(done),
    ended?: () => void,
  ): void {
    const { level = 0 } = declarationOf(command.kind);
    if (this.shard.machine.level < level) {
      ended?.();
      return this.refuse("overloaded", neededFor(level, this.shard));
    }
    this.shard.proposeCommand(command, (outcome) => {
      ended?.();
      if (outcome.kind !== "applied") return refuseOutcome(this.link, this.frame, outcome);
      if (outcome.reply.kind !== "refused") return applied(outcome);
      const { reason, message } = outcome.reply;
      if (reason === "limitReached" && this.host.throttle.allows(message)) {
        this.host.log.warn(message, { shard: this.shard.id, client: this.link.name });
      }
      this.refuseReply(outcome.reply);
    });
  }

  /** Answers from the machine's state, once that is known to be current, if the client still may see that. */
  read(serve: () => void): void {
    const { link, frame, shard } = this;
    shard.read((current) => {
      if (!current) return refuseNotLeader(link, frame, shard.leader);
      // What is served may propose something.
      shard.access.whenOpen(() => {
        const denial = shard.permits.denial(link, this.#request);
        if (denial === undefined) serve();
        else this.refuse(denial.name, denial.message);
      });
    });
  }

  /** The same for an answer that takes a while to find. If `find` fails, the log is damaged. */
  readSlowly(find: () => Promise<void>): void {
    this.read(() => void find().catch((error) => this.shard.damaged(error)));
  }
}
