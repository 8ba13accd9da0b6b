/**
 * The node as a client of its own cluster. Its requests are routed to the shard's leader like those
 * of any client.
 *
 * @module
 */

import type {
  CommandFrom,
  CommandOf,
  ProducerPosition,
  QueueInfo,
  Reply,
  UserChanges,
} from "../../queue/mod.ts";
import {
  type ClientRequest,
  decodeCborMap,
  decodeFrame,
  decodeReply,
  encodeCbor,
  encodeCommand,
  encodeFrame,
  encodeRequest,
  ErrorCode,
  type Frame,
  type PartitionCounts,
  type RequestOf,
  type ServerReply,
} from "../../../lib/wire/mod.ts";
import type { Policy } from "../../../format/queue_info.ts";
import type { Clock, TimerId } from "../../../lib/runtime/runtime.ts";
import type { ClientLink, RequestRouter } from "./client_link.ts";
import type { MemberVerdict } from "../../../format/job_batch.ts";
import type { RecordLimits } from "../../queue/catalog/edit_risks.ts";
import { type PartitionTask, taskCommand } from "../../queue/catalog/partition_task.ts";

/** Frame types that only nodes use among themselves, inside relays. */
export const InternalFrameType = {
  /** Request: a command, to be proposed in the frame's shard. */
  command: 90,
  /** Request: the last use of some partitions. `{partitionIds}` in CBOR. */
  lastUses: 91,
  /** Request: the dead letters that block keys. A {@linkcode BlockerQuery} in CBOR. */
  findBlockers: 95,
  /** Reply, once the command is applied: a {@linkcode CommandResponse} in CBOR. */
  commandReply: 190,
  /** Reply: `{lastUses}` in CBOR, in the order of the request. See {@linkcode LastUse}. */
  lastUsesReply: 191,
  /** Reply: `{tokens}` in CBOR, with those that the shard may have. */
  blockersReply: 193,
} as const;

/** Whether only a node may send a request. */
export function isInternal({ type }: Frame): boolean {
  const { command, lastUses, findBlockers } = InternalFrameType;
  return type === command || type === lastUses || type === findBlockers;
}

/** A search of one shard for the tokens of blocked keys. */
export interface BlockerQuery {
  /** An exact search includes the messages in transit between these queues. */
  readonly queue?: string;
  readonly deadLetterQueue?: string;
  readonly partitionIds: readonly number[];
  readonly tokens: readonly string[];
  /** Without it, only those partitions are searched, and their state may be stale. */
  readonly isExact: boolean;
}

/** The tokens of the query that the shard may have, and others whose dead letters ended there. */
export type BlockerReply = Readonly<Record<"tokens" | "ended", readonly string[]>>;

/**
 * When clients last consumed from a partition, in log time; `null` if it is in use or not in the
 * shard.
 */
export type LastUse = number | null;

/** The result of an internal command. */
export interface CommandResponse {
  /** Why the state machine rejected it. */
  readonly refused?: string;
  /** Set if the reason is a limit of the queue or its tenant, and not the state of the cluster. */
  readonly isFull?: boolean;
  /** With `isFull`, after a transfer: how many messages the partition has acked so far. */
  readonly acked?: number;
  /** After a transfer: the last ID that the target has accepted. */
  readonly takenId?: number;
  /**
   * After a transfer that was rejected because a key has moved: the partition count of the queue.
   */
  readonly grownTo?: number;
  /** After a transfer that was rejected because it does not fit: how many of its messages would. */
  readonly capacity?: number;
  /** After `deletePartition`: the partition's next offset, unless it is 0 or unknown. */
  readonly endOffset?: number;
  /** After `reportBatch`. */
  readonly verdict?: MemberVerdict;
  /** After `copyUsers`: the shard's current user revision. */
  readonly revision?: number;
  /** The progress of a partition that is moving into the shard. */
  readonly arriving?: ArrivalProgress;
  /** Whether the requesting node may bootstrap the new shards. */
  readonly isFounder?: boolean;
  /** For a named producer's session: its position in each partition. */
  readonly producers?: readonly ProducerPosition[];
}

/** If a transfer failed because its queue is full: how many messages the partition has acked. */
export function ackedWhenFull(error: unknown): number | undefined {
  return error instanceof Error ? (error.cause as CommandResponse | undefined)?.acked : undefined;
}

export interface TransferResponse extends Pick<CommandResponse, "grownTo" | "capacity"> {
  readonly takenId: number;
}

/** The progress of a partition that is moving into a shard: see the `arriving` reply. */
export type ArrivalProgress = Omit<Extract<Reply, { kind: "arriving" }>, "kind">;

export function encodeCommandReply(correlationId: number, response: CommandResponse): Uint8Array {
  return encodeFrame(InternalFrameType.commandReply, 0, correlationId, encodeCbor(response));
}

export function encodeLastUses(correlationId: number, lastUses: readonly LastUse[]): Uint8Array {
  const payload = encodeCbor({ lastUses });
  return encodeFrame(InternalFrameType.lastUsesReply, 0, correlationId, payload);
}

interface Waiting {
  readonly resolve: (frame: Frame) => void;
  readonly reject: (error: Error) => void;
  readonly timer: TimerId;
}

/** Sends cluster-internal requests to shard leaders. */
export type ClusterClient = Omit<
  InternalClient,
  keyof ClientLink | "setUser" | "hasNoUsers" | "closeSession"
>;

/** The timeout of a request, after which the caller retries. */
const TIMEOUT_MS = 5_000;

/** The most messages in one `route` request. */
const ROUTED_AT_ONCE = 128;

export class InternalClient implements ClientLink {
  readonly name = "this node";
  readonly relayed = false;
  readonly isNode = true;
  readonly closed = false;
  readonly waitingBytes = 0;
  readonly #clock: Clock;
  readonly #waiting = new Map<number, Waiting>();
  #correlationId = 0;

  /** Also routes the requests that shards forward for their clients. */
  readonly router: RequestRouter;

  constructor(router: RequestRouter, clock: Clock) {
    this.router = router;
    this.#clock = clock;
  }

  /**
   * Proposes a command, and waits until it is applied.
   *
   * @throws {Error} If it was rejected or its outcome is unknown. The same applies to the methods
   *   below; all can be retried.
   */
  async submit(shardId: number, command: CommandFrom<"node">): Promise<void> {
    await this.#propose(shardId, encodeCommand(command));
  }

  /** Performs a task of the catalog, and returns what `partitionDone` must report. */
  async perform(task: PartitionTask): Promise<Pick<CommandResponse, "endOffset">> {
    const { endOffset } = await this.#propose(task.shard, encodeCommand(taskCommand(task)));
    return endOffset === undefined ? {} : { endOffset };
  }

  /** Proposes a transfer in the shard of its partition. */
  async transfer(shardId: number, command: Uint8Array): Promise<TransferResponse> {
    const { takenId, grownTo, capacity } = await this.#propose(shardId, command);
    if (takenId === undefined) throw unexpectedResponse(shardId, "a transfer");
    if (capacity !== undefined) return { takenId, capacity };
    return grownTo === undefined ? { takenId } : { takenId, grownTo };
  }

  /** Copies part of a moving partition to its new shard. Returns the progress. */
  async arrive(shardId: number, command: Uint8Array): Promise<ArrivalProgress> {
    const { arriving } = await this.#propose(shardId, command);
    if (arriving === undefined) throw unexpectedResponse(shardId, "a move");
    return arriving;
  }

  /**
   * Registers another shard's session in a shard. For a named producer, returns its position in
   * each partition.
   */
  async openSession(
    shardId: number,
    session: Omit<CommandOf<"openSession">, "kind">,
  ): Promise<readonly ProducerPosition[] | undefined> {
    const command = encodeCommand({ kind: "openSession", ...session });
    return (await this.#propose(shardId, command)).producers;
  }

  /** Reports the counts of a partition's members to their job batch. */
  async reportBatch(
    shardId: number,
    report: Omit<CommandOf<"reportBatch">, "kind">,
  ): Promise<MemberVerdict> {
    const command = encodeCommand({ kind: "reportBatch", ...report });
    const { verdict } = await this.#propose(shardId, command);
    if (verdict === undefined) throw unexpectedResponse(shardId, "reportBatch");
    return verdict;
  }

  /** Updates a shard's copy of the users. Returns its new revision. */
  async copyUsers(shardId: number, changes: UserChanges): Promise<number> {
    const command = encodeCommand({ kind: "copyUsers", ...changes });
    const { revision } = await this.#propose(shardId, command);
    if (revision === undefined) throw unexpectedResponse(shardId, "copyUsers");
    return revision;
  }

  /** Returns whether a node may bootstrap the new shards. */
  async bootstrapShards(query: Omit<CommandOf<"foundShards">, "kind">): Promise<boolean> {
    const command = encodeCommand({ kind: "foundShards", ...query });
    const { isFounder } = await this.#propose(0, command);
    if (isFounder === undefined) throw unexpectedResponse(0, "foundShards");
    return isFounder;
  }

  /** Returns the last use of some partitions of a shard. */
  async lastUses(shardId: number, partitionIds: readonly number[]): Promise<readonly LastUse[]> {
    const query = encodeCbor({ partitionIds });
    const { lastUses, lastUsesReply } = InternalFrameType;
    const frame = await this.#request(shardId, (id) => encodeFrame(lastUses, shardId, id, query));
    if (frame.type !== lastUsesReply) throw new Error(`Shard ${shardId} is not available`);
    return decodeCborMap(frame.payload).lastUses as readonly LastUse[];
  }

  async findBlockers(shardId: number, query: BlockerQuery): Promise<BlockerReply> {
    const { findBlockers, blockersReply } = InternalFrameType;
    const payload = encodeCbor({ ...query });
    const encode = (id: number) => encodeFrame(findBlockers, shardId, id, payload);
    const frame = await this.#request(shardId, encode);
    if (frame.type !== blockersReply) throw new Error(`Shard ${shardId} is not available`);
    return decodeCborMap(frame.payload) as BlockerReply;
  }

  /** Looks a queue up in the catalog, and waits until it is ready; `undefined` if there is none. */
  async findQueue(name: string): Promise<QueueInfo | undefined> {
    const reply = await this.#call(0, { kind: "findQueue", name });
    if (reply.kind === "queueReply") return reply.queue;
    if (reply.kind === "error" && reply.code === ErrorCode.queueNotFound) return undefined;
    throw new Error(
      reply.kind === "error"
        ? reply.message
        : `Unexpected response from the catalog: ${reply.kind}`,
    );
  }

  /** Returns the queues that a topic would copy each message to. */
  async route(topic: string, all: RequestOf<"route">["messages"]): Promise<string[][]> {
    const routes: string[][] = [];
    // A reply may cover only the first messages.
    while (routes.length < all.length) {
      const messages = all.slice(routes.length, routes.length + ROUTED_AT_ONCE);
      const reply = await this.#call(0, { kind: "route", topic, messages });
      if (reply.kind !== "routeReply") throw new Error(`Topic "${topic}" is not available`);
      routes.push(...reply.routes.map(({ queues }) => queues.map((at) => reply.queues[at]!.name)));
    }
    return routes;
  }

  /** Returns the policies that cover a queue. */
  async policiesOf(queue: string): Promise<readonly Policy[]> {
    const reply = await this.#call(0, { kind: "listPolicies", queue });
    if (reply.kind === "policyList") return reply.policies;
    throw new Error(`The policies of queue ${JSON.stringify(queue)} are not available`);
  }

  /** Returns whether a shard may have a job with a custom id in transit to one of the targets. */
  async searchTransit(
    shard: number,
    targets: readonly string[],
    customId: string,
  ): Promise<boolean> {
    const reply = await this.#call(shard, { kind: "searchTransit", targets, customId });
    if (reply.kind === "jobInTransit") return reply.mayBeInTransit;
    throw new Error(`Shard ${shard} is not available`);
  }

  /** Returns the counts of all partitions of a queue. */
  async queueStats({ name, partitions }: QueueInfo): Promise<readonly PartitionCounts[]> {
    const counts: PartitionCounts[] = [];
    for (const [shard, own] of Map.groupBy(partitions, ({ shard }) => shard)) {
      const partitionIds = own.map(({ id }) => id);
      const reply = await this.#call(shard, { kind: "queueStats", partitionIds });
      if (reply.kind === "queueStatsReply") counts.push(...reply.partitions);
    }
    if (counts.length === partitions.length) return counts;
    throw new Error(`Some partitions of queue ${JSON.stringify(name)} are not available`);
  }

  /** Returns the number of a queue's stored results that these limits would delete. */
  async countResultsBeyond({ partitions }: QueueInfo, recordLimits: RecordLimits): Promise<number> {
    let count = 0;
    for (const [shard, own] of Map.groupBy(partitions, ({ shard }) => shard)) {
      const partitionIds = own.map(({ id }) => id);
      const reply = await this.#call(shard, { kind: "queueStats", partitionIds, recordLimits });
      if (reply.kind !== "queueStatsReply" || reply.partitions.length < own.length) {
        throw new Error(`Shard ${shard} is not available`);
      }
      count += reply.resultsBeyond ?? 0;
    }
    return count;
  }

  /** Returns the number of messages in transit to a queue. */
  async countIncoming(queue: string, shardCount: number): Promise<number> {
    const counts = await Promise.all(Array.from({ length: shardCount }, async (_, shard) => {
      const reply = await this.#call(shard, { kind: "incoming", queue, fromId: 0, count: 0 });
      if (reply.kind === "incomingReply") return reply.total;
      throw new Error(`Shard ${shard} is not available`);
    }));
    return counts.reduce((a, b) => a + b, 0);
  }

  /**
   * Changes a user, with admin permissions.
   *
   * @throws {Error} If the request was rejected or its outcome is unknown.
   */
  async setUser(request: RequestOf<"setUser">): Promise<void> {
    const reply = await this.#call(0, request);
    if (reply.kind === "userReply") return;
    throw new Error(
      reply.kind === "error" ? reply.message : `Unexpected response from shard 0: ${reply.kind}`,
    );
  }

  /** Whether the leader of shard 0 confirms that the cluster has no users. */
  async hasNoUsers(): Promise<boolean> {
    const reply = await this.#call(0, { kind: "listUsers" }).catch(() => undefined);
    return reply?.kind === "userList" && reply.users.length === 0;
  }

  /**
   * Closes a session of any user.
   *
   * @throws {Error} If the request was rejected or its outcome is unknown.
   */
  async closeSession(shardId: number, sessionId: number): Promise<void> {
    const reply = await this.#call(shardId, { kind: "closeSession", sessionId });
    if (reply.kind === "error") throw new Error(reply.message);
  }

  /** Sends a client request. The reply may be an error. */
  async #call(shardId: number, request: ClientRequest): Promise<ServerReply> {
    const frame = await this.#request(shardId, (id) => encodeRequest(request, shardId, id));
    return decodeReply(frame.type, frame.payload);
  }

  async #propose(shardId: number, command: Uint8Array): Promise<CommandResponse> {
    const frame = await this.#request(
      shardId,
      (id) => encodeFrame(InternalFrameType.command, shardId, id, command),
    );
    if (frame.type !== InternalFrameType.commandReply) {
      throw new Error(`Shard ${shardId} is not available`);
    }
    const response = decodeCborMap(frame.payload) as CommandResponse;
    if (response.refused !== undefined) throw new Error(response.refused, { cause: response });
    return response;
  }

  /** Sends a request. The response may be an error frame. */
  #request(shardId: number, encode: (correlationId: number) => Uint8Array): Promise<Frame> {
    return new Promise((resolve, reject) => {
      const id = this.#correlationId = this.#correlationId % 0xffff_ffff + 1;
      const timer = this.#clock.setTimeout(
        () => this.#fail(id, `Request to shard ${shardId} timed out`),
        TIMEOUT_MS,
      );
      this.#waiting.set(id, { resolve, reject, timer });
      this.router.request(this, decodeFrame(encode(id)));
    });
  }

  flushed(): Promise<void> {
    return Promise.resolve();
  }

  /** Receives the response to one of this client's requests. */
  send(head: Uint8Array): void {
    const frame = decodeFrame(head);
    this.#take(frame.correlationId)?.resolve(frame);
  }

  /** Fails all pending requests, because a relay broke or the node is stopping. */
  close(): void {
    for (const id of [...this.#waiting.keys()]) this.#fail(id, "The connection was lost");
  }

  /** Removes a request that is still pending, so that the caller can settle it. */
  #take(id: number): Waiting | undefined {
    const waiting = this.#waiting.get(id);
    this.#waiting.delete(id);
    if (waiting !== undefined) this.#clock.clearTimeout(waiting.timer);
    return waiting;
  }

  #fail(id: number, message: string): void {
    this.#take(id)?.reject(new Error(message));
  }
}

function unexpectedResponse(shardId: number, request: string): Error {
  return new Error(`Unexpected response from shard ${shardId} to ${request}`);
}
