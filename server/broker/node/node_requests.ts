/**
 * Handles the requests that no shard on thread 0 serves. Requests about the node are answered here;
 * the rest are relayed to the thread or node that leads their shard.
 *
 * @module
 */

import { visibleTransit } from "../reconcilers/transit_reports.ts";
import type { ResourceOwner } from "../../../format/resources.ts";
import { visibleJobMemory } from "../../queue/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import { parseConnectionId } from "../../../lib/wire/messages/connection_messages.ts";
import type { Frame, NodeStatus, RequestOf } from "../../../lib/wire/mod.ts";
import {
  rejectHalted,
  rejectNoShard,
  rejectNotLeader,
  rejectRequest,
  rejectStarting,
  respond,
} from "../clients/responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { InternalFrameType, isInternal } from "../cluster/internal_client.ts";
import type { OutgoingRelay } from "../connections/outgoing_relay.ts";
import {
  ConnectionHandler,
  type ConnectionRequest,
  lastPageOf,
  rejectNoConnection,
  SEES_ALL,
} from "../dispatch/connection_handler.ts";
import { isForNode, isOpenTo, readRequest } from "../dispatch/request_handler.ts";
import { REQUESTS } from "../dispatch/request_table.ts";
import type { NodeKind } from "../requests/declaration.ts";
import type { Shard } from "../shard/shard.ts";
import { ShardProxy } from "../threads/shard_threads.ts";
import { NodeReport, type ReportContext } from "./node_report.ts";

export interface NodeRequestsHost extends ReportContext {
  readonly toNodes: OutgoingRelay;
  readonly toThreads: OutgoingRelay | undefined;
}

export class NodeRequests {
  readonly report: NodeReport;
  readonly #host: NodeRequestsHost;
  readonly #connections: ConnectionHandler;

  constructor(host: NodeRequestsHost) {
    this.#host = host;
    this.report = new NodeReport(host);
    const { config, runtime, thread } = host;
    this.#connections = new ConnectionHandler(config, runtime, {
      thread: 0,
      registry: thread.ports.registry,
      logins: thread.logins,
    });
  }

  /**
   * Answers, relays or rejects a request that no shard on thread 0 serves.
   *
   * @param here The request's shard, if thread 0 runs it.
   */
  route(link: ClientLink, frame: Frame, here: Shard | undefined): void {
    const shard = here ?? this.#host.threads?.get(frame.shard);
    if (isInternal(frame) || shard instanceof ShardProxy && !isForNode(frame)) {
      return this.#relay(link, frame, shard);
    }
    const request = readRequest(link, frame);
    if (request === undefined) return;
    if (!isForNode(frame)) return this.#relay(link, frame, shard);
    const { permission, serveReplica } = REQUESTS[request.kind];
    // The connection has already authenticated the client.
    const denial = permission[0] === "login"
      ? undefined
      : this.#host.thread.userShard?.authorizer.denial(link, request, permission);
    if (denial !== undefined) return rejectRequest(link, frame, denial.name, denial.message);
    if (serveReplica === undefined) return this.#serve(link, frame, request as RequestOf<NodeKind>);
    if (shard === undefined) return this.#rejectNoShard(link, frame);
    if (shard.failedEntry !== undefined) return rejectHalted(link, frame);
    if (shard instanceof ShardProxy) return this.#toThread(link, frame, shard);
    serveReplica(link, frame, shard, request);
  }

  #serve(link: ClientLink, frame: Frame, request: RequestOf<NodeKind>): void {
    switch (request.kind) {
      case "metadata":
        return respond(link, frame, { kind: "metadataReply", ...this.report.metadata(link) });
      case "whoAmI":
        return respond(link, frame, this.#host.thread.logins.whoAmI(link.tokenHash));
      case "nodeStatus":
        return this.#serveNodeStatus(link, frame, request.nodeId);
      case "listConnections":
      case "closeConnection":
        return this.#serveConnections(link, frame, request);
      default:
        // Threads handle pings, and connections handle the hello.
        request satisfies RequestOf<"ping" | "hello">;
    }
  }

  /** Relays a request to the thread or node that leads its shard, or rejects it. */
  #relay(link: ClientLink, frame: Frame, shard: Shard | ShardProxy | undefined): void {
    if (shard === undefined || !isOpenTo(link, frame.shard, this.#host.shardCount())) {
      return this.#rejectNoShard(link, frame);
    }
    if (shard instanceof ShardProxy && shard.leading) return this.#toThread(link, frame, shard);
    // The reconcilers of other shards wait for a halted shard as for one without a leader.
    if (link.isNode !== true && !isInternal(frame) && this.report.isHalted(shard)) {
      return rejectHalted(link, frame);
    }
    // This poll repeats while a key is blocked, which can last for days.
    if (frame.type !== InternalFrameType.findBlockers) shard.unquiesce();
    const { leader } = shard;
    const isRelayed = leader !== 0 && !link.relayed &&
      this.#host.toNodes.forward(link, leader, frame);
    if (!isRelayed) rejectNotLeader(link, frame, leader);
  }

  #toThread(link: ClientLink, frame: Frame, { thread }: ShardProxy): void {
    if (this.#host.toThreads!.forward(link, thread, frame)) return;
    rejectRequest(link, frame, "overloaded", `Thread ${thread} of this node is overloaded`);
  }

  #rejectNoShard(link: ClientLink, frame: Frame): void {
    const { config: { nodeId }, waitsFor } = this.#host;
    const missing = waitsFor();
    if (missing === undefined) rejectNoShard(link, frame, nodeId);
    else rejectStarting(link, frame, nodeId, missing);
  }

  /** This node's status, without the queues, tenants and users that the client cannot see. */
  #statusFor(link: ClientLink): NodeStatus {
    const status = this.report.status(link);
    const { userShard, logins, memory } = this.#host.thread;
    const { authorizer, admission } = userShard ?? {};
    const canSee = (queue: string) => authorizer?.canSee(link, queue) === true;
    const { user, allow } = logins.whoAmI(link.tokenHash);
    const seesAll = authorizer?.isUnrestricted(link) || allow.some((one) => SEES_ALL.has(one));
    const tenants = new Set(
      memory.tenants.policies.filter(({ pattern }) => canSee(pattern)).map(({ name }) => name),
    );
    const isVisible = ({ owner: { kind, name } }: { owner: ResourceOwner }): boolean =>
      seesAll ||
      { node: true, user: name === user, tenant: tenants.has(name), queue: canSee(name) }[kind];
    const quotas = admission?.quotas().filter(({ policy }) => tenants.has(policy)) ?? [];
    const shards = status.shards.map((shard) => ({
      ...shard,
      ...shard.blocked && { blocked: shard.blocked.filter(isVisible) },
      ...shard.jobMemory && { jobMemory: visibleJobMemory(shard.jobMemory, canSee) },
      ...shard.transit && { transit: visibleTransit(shard.transit, canSee) },
      ...shard.lateSchedules && {
        lateSchedules: {
          ...shard.lateSchedules,
          queues: shard.lateSchedules.queues.filter(canSee),
        },
      },
      ...shard.quarantined && {
        quarantined: shard.quarantined.map(({ queue = "", ...one }) =>
          canSee(queue) ? { ...one, queue } : one
        ),
      },
      ...shard.corruptData &&
        { corruptData: shard.corruptData.filter(({ queue }) => canSee(queue)) },
      ...[...shard.largestQueues ?? [], ...shard.diskUse?.largestQueues ?? []]
        .some(({ name }) => !canSee(name)) && { hidesQueues: true },
      ...shard.largestQueues &&
        { largestQueues: shard.largestQueues.filter(({ name }) => canSee(name)) },
      ...shard.diskUse && {
        diskUse: {
          ...shard.diskUse,
          largestQueues: shard.diskUse.largestQueues.filter(({ name }) => canSee(name)),
        },
      },
    }));
    const blocked = status.blocked?.filter(isVisible);
    return { ...status, ...blocked && { blocked }, ...quotas.length > 0 && { quotas }, shards };
  }

  /** Responds with this node's status, or relays the request to the node that it names. */
  #serveNodeStatus(link: ClientLink, frame: Frame, target: NodeId | undefined): void {
    if (target === undefined || target === this.#host.config.nodeId) {
      return respond(link, frame, { kind: "nodeStatusReply", ...this.#statusFor(link) });
    }
    this.#toNode(link, frame, target);
  }

  /** Routes a request to the node and thread that have its connections. */
  #serveConnections(link: ClientLink, frame: Frame, request: ConnectionRequest): void {
    const { config: { nodeId, threads: threadCount = 1 }, members, thread, threads } = this.#host;
    const isList = request.kind === "listConnections";
    const place = parseConnectionId(isList ? request.after ?? "" : request.id);
    if (!isList && (place === undefined || !members.ids.includes(place.nodeId))) {
      return rejectNoConnection(link, frame, request.id);
    }
    const target = isList ? request.nodeId : place!.nodeId;
    if (target !== nodeId) return this.#toNode(link, frame, target);
    // Until it has applied its log, a node cannot tell whether the cluster has users.
    if (!thread.userShard?.machine.appliedIndex) {
      return rejectRequest(link, frame, "noLeader", `Node ${nodeId} is starting`);
    }
    const number = place?.thread ?? 0;
    if (number === 0) return this.#connections.serve(link, frame, request);
    // Only a thread that runs a shard accepts clients.
    if (!threads?.list().some((shard) => shard.thread === number)) {
      if (!isList) return rejectNoConnection(link, frame, request.id);
      return respond(link, frame, lastPageOf(nodeId, number, threadCount));
    }
    if (this.#host.toThreads!.forwardToNode(link, number, frame)) return;
    rejectRequest(link, frame, "overloaded", `Thread ${number} of node ${nodeId} is overloaded`);
  }

  #toNode(link: ClientLink, frame: Frame, target: NodeId): void {
    const { config: { nodeId }, members, toNodes } = this.#host;
    if (!members.ids.includes(target)) {
      return rejectRequest(
        link,
        frame,
        "invalidArgument",
        `There is no node ${target} in the cluster`,
      );
    }
    if (link.relayed || !toNodes.forwardToNode(link, target, frame)) {
      const message = `Node ${target} is unreachable from node ${nodeId}`;
      rejectRequest(link, frame, "overloaded", message);
    }
  }
}
