/**
 * Tries the steps of a plan on a local copy of the cluster's catalog and users.
 *
 * The copy is a real state machine, and the permission check is the broker's. A file is therefore
 * checked by the cluster's own rules before anything changes, without a second implementation.
 *
 * @module
 */

import { denialOf } from "../../server/broker/clients/permissions.ts";
import { REQUESTS } from "../../server/broker/dispatch/request_table.ts";
import { chosenSettings } from "../../server/broker/requests/unchanged_queue.ts";
import { snapshotOfQueue } from "../../server/queue/catalog/catalog.ts";
import { DEFAULT_LIMITS } from "../../format/limits.ts";
import type { ShardPart, SnapshotPart } from "../../format/machine_snapshot.ts";
import { type Command, FEATURE_LEVEL, type Reply, ShardMachine } from "../../server/queue/mod.ts";
import type { ClusterState } from "./cluster_state.ts";
import type { Step, StepRequest } from "./step.ts";

export class Rehearsal {
  readonly #state: ClusterState;
  readonly #machine: ShardMachine;

  constructor(state: ClusterState) {
    this.#state = state;
    this.#machine = machineOf(state);
    for (const { queue, id, timing, message = NO_MESSAGE } of state.schedules) {
      const partitionId = this.#firstPartition(queue);
      this.#apply({ kind: "addSchedule", partitionId, id, timing, message, nextMs: NEVER_MS });
    }
  }

  /** The catalog after the steps so far. */
  get catalog(): NonNullable<ShardMachine["catalog"]> {
    return this.#machine.catalog!;
  }

  /** Performs a step. Returns the error with which the cluster would reject it, if any. */
  perform({ request: planned, change }: Step): string | undefined {
    const request = "partitionId" in planned
      ? { ...planned, partitionId: this.#firstPartition(change.of!) }
      : planned;
    const { operator } = this.#state;
    const denial = operator &&
      denialOf(operator.name, request, REQUESTS[request.kind].permission, this.#machine);
    if (denial !== undefined) return denial.message;
    const reply = this.#apply(this.#commandOf(request));
    // A topic with `autoDelete` is deleted with its last subscription.
    const isDeleted = request.kind === "deleteTopic" && !this.catalog.topics.find(request.topic);
    return reply.kind === "refused" && !isDeleted ? reply.message : undefined;
  }

  #commandOf(request: StepRequest): Command {
    const { shardCount } = this.#state;
    switch (request.kind) {
      case "createQueue": {
        const settings = this.catalog.withDefaults(request.name, request.settings);
        return { ...request, settings, chosen: chosenSettings(request), shardCount };
      }
      case "editQueue":
        return { ...request, shardCount };
      case "ensureSchedule":
        return { ...request, kind: "addSchedule", nextMs: NEVER_MS };
      case "setPolicyWithQuotas":
        return { ...request, kind: "setPolicy" };
      case "setUserWithKey":
      case "setUserWithLimits":
      case "setUserWithPassword":
        return { ...request, kind: "setUser" };
      default:
        return request;
    }
  }

  /** Hosts the partition with a queue's schedules, whichever shard really has it. */
  #firstPartition(queueName: string): number {
    const { id: queueId, settings, partitions } = this.catalog.find(queueName)!;
    const partitionId = partitions[0]!.id;
    if (this.#machine.identity(partitionId) === undefined) {
      const partition = { partitionId, queueId, queueName, partitionNumber: 0, settings };
      this.#apply({ kind: "createPartition", ...partition });
    }
    return partitionId;
  }

  #apply(command: Command): Reply {
    const index = this.#machine.appliedIndex + 1;
    return this.#machine.apply({ index, term: 1, timestampMs: this.#state.nowMs }, command, false);
  }
}

const NEVER_MS = Number.MAX_SAFE_INTEGER;

const NO_MESSAGE = { headers: {}, body: new Uint8Array() };

function machineOf(state: ClusterState): ShardMachine {
  const { operator, isAdmin, policies, subscriptions, shardCount } = state;
  const limits = { schedulesPerShard: DEFAULT_LIMITS.schedulesPerShard * shardCount };
  const options = { shard: 0, limits };
  const [header] = new ShardMachine(options).capture().parts();
  // The copy has its own ids, and no moves, restores or other work in progress.
  let nextPartitionId = 1;
  const queues = Array.from(
    state.entries.values(),
    ({ name, settings, topic }, at) =>
      snapshotOfQueue({
        id: at + 1,
        name,
        settings,
        paused: false,
        revision: 0,
        state: "ready",
        partitions: Array.from({ length: settings.partitions }, (_, number) => {
          const id = nextPartitionId++;
          return { id, number, shard: topic ? 0 : id % shardCount };
        }),
        ...(topic && { topic }),
      }),
  );
  const users = isAdmin ? state.users : [{ ...operator!, tokens: [] }];
  const parts: SnapshotPart[] = [
    {
      ...header as ShardPart,
      level: FEATURE_LEVEL,
      catalog: { nextQueueId: queues.length + 1, nextPartitionId },
    },
    { kind: "users", users: users.map((user) => ({ ...user, changedAt: 0 })) },
    { kind: "users", users: [], revoked: state.revoked ?? [] },
    { kind: "policies", policies },
    { kind: "queues", queues },
    { kind: "subscriptions", subscriptions },
  ];
  return ShardMachine.restore(options, [...parts, { kind: "end", parts: parts.length }]);
}
