/**
 * Forwards requests for partitions that have moved to another shard.
 *
 * A client that looked up a partition before the move may keep using the old shard. That shard's
 * leader proxies its requests, responses and deliveries, so the move is transparent.
 *
 * @module
 */

import { type ProducerPosition, translateId } from "../../queue/mod.ts";
import {
  type ClientRequest,
  commandPartitionId,
  type Frame,
  publishSessionId,
  type ServerReply,
} from "../../../lib/wire/mod.ts";
import { rejectConflict, rejectRequest, respond } from "./responses.ts";
import type { ClientLink, SessionBindings } from "../cluster/client_link.ts";
import { MovedLink, sessionFieldsOf } from "./moved_link.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";

/** A request about several partitions. */
type MultiPartitionRequest = Extract<ClientRequest, { readonly partitionIds: readonly number[] }>;

type MultiPartitionReply = Extract<ServerReply, { readonly partitions: readonly unknown[] }>;

export class MovedPartitions {
  readonly #shard: RunningShard;
  readonly #bindings: SessionBindings;
  readonly #host: ShardHost;
  /** By client, then by shard. */
  readonly #links = new Map<ClientLink, Map<number, MovedLink>>();

  constructor(shard: RunningShard, bindings: SessionBindings, host: ShardHost) {
    this.#shard = shard;
    this.#bindings = bindings;
    this.#host = host;
  }

  /**
   * Handles a request that involves a moved partition. Returns `false` if it should be served here.
   */
  tryForward(link: ClientLink, frame: Frame, request: ClientRequest): boolean {
    const { machine, hasBegunTerm } = this.#shard;
    // A new leader's state may be stale until it has applied the first entry of its term.
    if (!machine.hasDepartures || !hasBegunTerm) return false;
    if ("partitionIds" in request) return this.#scatterGather(link, frame, request);
    const partitionId = partitionOf(request);
    const place = partitionId === undefined ? undefined : machine.locationOf(partitionId);
    if (place === undefined) return false;
    const sessionId = sessionOf(request);
    if (place === "closed") rejectMoving(link, frame);
    else if (request.kind === "replay") {
      // A replay request contains an index of this shard's log, which means nothing in the new
      // shard.
      rejectRequest(
        link,
        frame,
        "queueMoving",
        "The queue has moved to another shard. Retry the replay",
      );
    } else if (sessionId !== undefined && !this.#bindings.belongsTo(sessionId, link)) {
      rejectConflict(link, frame, sessionId);
    } else this.#link(link, place).forward(frame, request, sessionId);
    return true;
  }

  /** Queries each shard that has some of the partitions, and merges the responses. */
  #scatterGather(link: ClientLink, frame: Frame, request: MultiPartitionRequest): boolean {
    const { id, machine } = this.#shard;
    const places = Map.groupBy(request.partitionIds, (one) => machine.locationOf(one) ?? id);
    if (places.size === 0 || (places.size === 1 && places.has(id))) return false;
    if (places.has("closed")) {
      rejectMoving(link, frame);
      return true;
    }
    const replies: ServerReply[] = [];
    const whole = withoutChangeFilter(request);
    for (const [shard, partitionIds] of places as Map<number, number[]>) {
      this.#link(link, shard).request({ ...whole, partitionIds }, (reply) => {
        replies.push(reply);
        if (replies.length < places.size) return;
        if (replies.some(({ kind }) => kind === "error")) return rejectMoving(link, frame);
        const partitions = (replies as MultiPartitionReply[]).flatMap((one): readonly unknown[] =>
          one.partitions
        );
        respond(link, frame, { ...replies[0], partitions } as MultiPartitionReply);
      });
    }
    return true;
  }

  /** Calls back once the client has received everything that other shards have sent it so far. */
  whenFlushed(client: ClientLink, callback: () => void): void {
    const links = [...this.#links.get(client)?.values() ?? []];
    let left = links.length;
    if (left === 0) return callback();
    for (const link of links) {
      link.request({ kind: "queueStats", partitionIds: [] }, () => {
        if (--left === 0) callback();
      });
    }
  }

  /**
   * Registers a named producer's new session in the shard that its partition has moved to. Returns
   * the producer's stored positions, from which it resumes publishing.
   *
   * @throws {Error} If the positions are not available yet.
   */
  async registerProducer(
    sessionId: number,
    producer: string,
  ): Promise<readonly ProducerPosition[]> {
    const { id, machine } = this.#shard;
    const place = this.#locationOf(producer);
    if (typeof place !== "number") {
      throw new Error("The producer's partition is moving to another shard");
    }
    const session = machine.session(sessionId);
    if (session === undefined) throw new Error(`Session ${sessionId} has ended`);
    const known = {
      ...sessionFieldsOf(session),
      sessionId: translateId(place, sessionId, id),
      isNew: true,
    };
    return await this.#host.client.openSession(place, known) ?? [];
  }

  /**
   * Whether a session is for a named producer whose partition has moved. The producer's name starts
   * with the partition ID.
   */
  hasProducerMoved({ producer }: { readonly producer?: string }): boolean {
    return producer !== undefined && this.#locationOf(producer) !== undefined;
  }

  #locationOf(producer: string): number | "closed" | undefined {
    return this.#shard.machine.locationOf(Number.parseInt(producer));
  }

  /**
   * Call when a session is attached in this shard. Its next forwarded request then reattaches it in
   * the target shard.
   */
  attached(sessionId: number, client: ClientLink): void {
    for (const link of this.#links.get(client)?.values() ?? []) link.forget(sessionId);
  }

  /** Closes a session in the other shards, then calls back. */
  closeSession(sessionId: number, client: ClientLink, callback: () => void): void {
    const links = [...this.#links.get(client)?.values() ?? []];
    const next = () => {
      const link = links.pop();
      if (link === undefined) callback();
      else link.closeSession(sessionId, next);
    };
    next();
  }

  linkClosed(client: ClientLink): void {
    const links = this.#links.get(client);
    this.#links.delete(client);
    for (const link of links?.values() ?? []) link.end();
  }

  leadershipLost(): void {
    for (const client of [...this.#links.keys()]) this.linkClosed(client);
  }

  #link(client: ClientLink, shard: number): MovedLink {
    const links = this.#links.getOrInsert(client, new Map());
    return links.getOrInsertComputed(
      shard,
      () => new MovedLink(client, this.#shard, shard, this.#host),
    );
  }
}

/** Drops the `changedAfter` filter, because a log index has no meaning in other shards. */
function withoutChangeFilter(request: MultiPartitionRequest): MultiPartitionRequest {
  if (request.kind !== "queueStats") return request;
  const { changedAfter: _, ...whole } = request;
  return whole;
}

export function partitionOf(request: ClientRequest): number | undefined {
  if ("command" in request) return commandPartitionId(request.command);
  return "partitionId" in request ? request.partitionId : undefined;
}

function sessionOf(request: ClientRequest): number | undefined {
  // Sessionless leases are settled with session 0.
  if ("command" in request) return publishSessionId(request.command) || undefined;
  return "sessionId" in request ? request.sessionId : undefined;
}

export function rejectMoving(link: ClientLink, frame: Frame): void {
  rejectRequest(link, frame, "overloaded", "A partition is moving to another shard");
}
