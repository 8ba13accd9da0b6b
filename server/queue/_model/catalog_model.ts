/**
 * The catalog of the reference model: a list of queues, each with its pending tasks.
 *
 * @module
 */

import type { CommandOf, PartitionAction } from "../../../format/commands.ts";
import { type ModelReply, refused } from "./model_reply.ts";
import { PoliciesModel } from "./policies_model.ts";
import type { PartitionTask } from "../catalog/partition_task.ts";
import type { PartitionInfo, QueueInfo } from "../../../format/queue_info.ts";
import { type GivenSettings, type QueueSettings, queueSettings } from "../../../format/settings.ts";
import type { TopicSettings } from "../../../format/topic.ts";

interface QueueModel {
  info: QueueInfo;
  /** The pending tasks, by partition id. */
  tasks: Map<number, PartitionAction>;
  /** Partitions that are not visible to clients yet. */
  added: PartitionInfo[];
  /** Partitions that may have messages from before the growth. */
  draining: number[];
  /** The revision that made all partitions visible. */
  grownAt: number;
  /** The reports of the current growth. */
  reports?: CommandOf<"reportUniqueKeys">[];
  /** The fingerprints of declared values, oldest first. Runs are too short to reach their limit. */
  declared?: readonly string[];
}

interface CatalogShard {
  readonly level: number;
  readonly topics: { queueGrown(name: string): void; queueDeleted(name: string): void };
}

export class CatalogModel {
  readonly queues: QueueModel[] = [];
  readonly policies = new PoliciesModel(() => this.queues.map(({ info }) => info.name));
  #nextQueueId = 1;
  #nextPartitionId = 1;
  readonly #shard: CatalogShard;

  constructor(shard: CatalogShard) {
    this.#shard = shard;
  }

  #forwardsDeadLetters(settings: QueueSettings): boolean {
    return this.#shard.level >= 3 && (settings.deadLetterQueue !== "" || isRouting(settings));
  }

  create(command: CommandOf<"createQueue">): ModelReply {
    const { name, shardCount, acceptExisting, chosen = [] } = command;
    let { settings } = command;
    const existing = this.#find(name)?.info;
    if (existing !== undefined) {
      if (existing.state === "deleting") return refused("queueDeleting");
      if (acceptExisting) return { kind: "queue", queue: existing, created: false };
      if (existing.owner !== command.owner) return refused("queueLocked");
      const forDeadLetters = settings.forDeadLetters || existing.settings.forDeadLetters;
      // Stored settings have `orderedDebounce` only if it is on.
      const omitted = Object.entries({ orderedDebounce: undefined, ...existing.settings })
        .filter(([one]) => !chosen.includes(one));
      const supplied = this.#shard.level >= 7
        ? Object.fromEntries(omitted)
        : this.policies.supplied(existing, chosen);
      if (!sameSettings(existing.settings, { ...settings, ...supplied, forDeadLetters })) {
        return refused("queueExists");
      }
      this.#ensureDeadLetterQueue(existing.settings, shardCount);
      return { kind: "queue", queue: existing, created: false };
    }
    settings = this.policies.completed(name, settings, chosen);
    if (this.#isDeadLetterTarget(name) && !this.#forwardsDeadLetters(settings)) {
      settings = { ...settings, forDeadLetters: true };
    }
    if (!this.#mayHave(name, settings)) return refused("settingsInvalid");
    if (settings.deletionProtection && command.owner !== undefined) {
      return refused("settingsInvalid");
    }
    if (this.policies.isFull(name) || this.policies.forbids(name, settings)) {
      return refused("policyViolation");
    }
    const partitions = this.#place(0, settings.partitions, shardCount);
    const info: QueueInfo = {
      id: this.#nextQueueId++,
      name,
      settings,
      paused: false,
      revision: 0,
      partitions,
      state: "creating",
      ...(command.owner === undefined ? {} : { owner: command.owner }),
    };
    const tasks = new Map(partitions.map(({ id }) => [id, "create" as const]));
    this.queues.push({ info, tasks, added: [], draining: [], grownAt: 0 });
    this.#updateFanOutSources(name);
    this.#ensureDeadLetterQueue(settings, shardCount);
    return { kind: "queue", queue: info, created: true };
  }

  /** Stores the declaration of a command, if this reply reports its success. */
  declare(reply: ModelReply, { declared = [] }: { declared?: readonly string[] }): ModelReply {
    const queue = reply.kind === "queue" ? this.#find(reply.queue.name) : undefined;
    if (queue !== undefined && this.#shard.level >= 7) {
      const newestFirst = new Set([...queue.declared ?? [], ...declared].reverse());
      queue.declared = [...newestFirst].reverse();
    }
    return reply;
  }

  /** Adds the entry of a topic, whose partition is created by the same command. */
  addTopic(name: string, topic: TopicSettings): QueueInfo {
    const info: QueueInfo = {
      id: this.#nextQueueId++,
      name,
      settings: queueSettings(),
      paused: false,
      revision: 0,
      partitions: this.#place(0, 1, 1),
      state: "ready",
      topic,
    };
    this.queues.push({ info, tasks: new Map(), added: [], draining: [], grownAt: 0 });
    return info;
  }

  /** Creates a dead-letter queue, or marks an existing queue as one. */
  #ensureDeadLetterQueue({ deadLetterQueue: name }: QueueSettings, shardCount: number): void {
    if (name === "") return;
    const info = this.#find(name)?.info;
    if (info === undefined) {
      const settings = queueSettings({ forDeadLetters: true });
      this.create({ kind: "createQueue", name, settings, shardCount, acceptExisting: true });
    } else if (
      info.state !== "deleting" && !info.settings.forDeadLetters &&
      !this.#forwardsDeadLetters(info.settings)
    ) {
      revise(this.#find(name)!, { settings: { ...info.settings, forDeadLetters: true } });
    }
  }

  /** Updates the queues that fan out to a queue that grew, or was created or deleted. */
  #updateFanOutSources(name: string): void {
    for (const queue of this.queues) {
      const isFeeding = queue.info.settings.feeds.some((feed) => feed.queue === name);
      if (isFeeding && queue.info.state !== "deleting") revise(queue, {});
    }
  }

  /** Whether messages could loop back to a queue in a forbidden way. Only dead letters may loop. */
  #hasLoop(name: string, own: QueueSettings): boolean {
    const follow = (queue: string, path: readonly string[], isBad: boolean): boolean => {
      if (path.length > 0 && queue === name) return isBad;
      if (path.includes(`${isBad} ${queue}`)) return false;
      const settings = queue === name ? own : this.#find(queue)?.info.settings ?? queueSettings();
      const longer = [...path, `${isBad} ${queue}`];
      if (settings.feeds.some((feed) => follow(feed.queue, longer, true))) return true;
      if (settings.forDeadLetters || queue.endsWith(".dead")) return false;
      if (isRouting(settings) || settings.discardDeadLetters) return false;
      return follow(settings.deadLetterQueue || `${queue}.dead`, longer, isBad);
    };
    return follow(name, [], this.#shard.level < 3);
  }

  #isDeadLetterTarget(name: string): boolean {
    return this.queues.some(({ info }) => info.settings.deadLetterQueue === name);
  }

  #mayHave(name: string, settings: QueueSettings): boolean {
    const { deadLetterQueue, forDeadLetters } = settings;
    if (settings.maxConcurrency > 0 && settings.maxConcurrency < settings.partitions) return false;
    if (settings.autoDelete && settings.partitions > 1) return false;
    const isTemporary = this.#find(name)?.info.owner !== undefined;
    const expires = isTemporary || settings.autoDelete || settings.removeUnusedMs > 0;
    if (settings.deletionProtection && expires) return false;
    if (this.#hasLoop(name, settings)) return false;
    if (destinationsOf(settings).filter(Boolean).length > 1) return false;
    if (isRouting(settings)) {
      if (forDeadLetters) return false;
      if (this.#shard.level >= 3) return true;
    }
    if (deadLetterQueue === "") return forDeadLetters || !this.#isDeadLetterTarget(name);
    if (this.#forwardsDeadLetters(settings)) {
      return deadLetterQueue !== name && !forDeadLetters && !name.endsWith(".dead");
    }
    const isForDead = forDeadLetters || name.endsWith(".dead") || this.#isDeadLetterTarget(name);
    const further = this.#find(deadLetterQueue)?.info.settings.deadLetterQueue ?? "";
    return deadLetterQueue !== name && !isForDead && further === "";
  }

  edit(command: CommandOf<"editQueue">): ModelReply {
    const queue = this.#find(command.name);
    if (queue === undefined) return refused("queueNotFound");
    if (queue.info.state === "deleting") return refused("queueDeleting");
    const known = queue.info.settings.partitions;
    const is = known + queue.added.length;
    const { partitions = is, changeTags = {}, ...others }: GivenSettings = command.settings;
    const wanted = { ...queue.info.settings, ...others };
    const isRelinked = `${destinationsOf(wanted)}` !== `${destinationsOf(queue.info.settings)}`;
    if (this.#shard.level >= 3 && isRelinked && others.forDeadLetters === undefined) {
      wanted.forDeadLetters = !this.#forwardsDeadLetters(wanted) &&
        this.#isDeadLetterTarget(command.name);
    }
    const tags = Object.entries({ ...wanted.tags, ...changeTags })
      .filter((entry): entry is [string, string] => entry[1] !== null).sort();
    const settings = { ...wanted, tags: Object.fromEntries(tags) };
    if (partitions < is || !this.#mayHave(command.name, { ...settings, partitions })) {
      return refused("settingsInvalid");
    }
    const before = { ...queue.info.settings, partitions: is };
    if (this.policies.forbids(command.name, { ...settings, partitions }, before)) {
      return refused("policyViolation");
    }
    if (partitions > is) {
      const isGrowing = queue.added.length + queue.draining.length > 0;
      if (queue.info.state === "creating" || isGrowing) return refused("queueGrowing");
      if (isMoving(queue)) return refused("queueMoving");
      queue.added = this.#place(known, partitions - is, command.shardCount!);
      for (const { id } of queue.added) queue.tasks.set(id, "create");
    }
    const paused = command.paused ?? queue.info.paused;
    if (!sameSettings(settings, queue.info.settings) || paused !== queue.info.paused) {
      revise(queue, { settings, paused });
    }
    this.#ensureDeadLetterQueue(settings, command.shardCount!);
    return { kind: "queue", queue: queue.info, created: false };
  }

  move({ name, shards, shardCount }: CommandOf<"moveQueue">): ModelReply {
    const queue = this.#find(name);
    if (queue === undefined) return refused("queueNotFound");
    const { info } = queue;
    if (info.state === "deleting") return refused("queueDeleting");
    if (info.state === "creating" || queue.added.length + queue.draining.length > 0) {
      return refused("queueGrowing");
    }
    if (shards?.length === 0 || shards?.some((shard) => shard >= shardCount)) {
      return refused("invalidArgument");
    }
    if (info.partitions.some(({ isCancelled }) => isCancelled)) return refused("queueMoving");
    if (isMoving(queue) && shards === undefined) {
      return { kind: "queue", queue: info, created: false };
    }
    const loads = this.#loads(shardCount);
    const goals = info.partitions.map(({ shard, number }) => {
      if (shards !== undefined) return shards[number % shards.length]!;
      const least = loads.indexOf(Math.min(...loads));
      if (loads[shard]! < loads[least]! + 2) return shard;
      loads[shard]!--;
      loads[least]!++;
      return least;
    });
    const isNews = info.partitions.some(({ shard, movingTo }, at) =>
      (movingTo ?? shard) !== goals[at]
    );
    if (isNews && isMoving(queue)) return refused("queueMoving");
    if (isNews) {
      const partitions = info.partitions.map((one, at) =>
        goals[at] === one.shard
          ? one
          : { ...one, movingTo: goals[at]!, movingSince: info.revision + 1 }
      );
      revise(queue, { partitions });
    }
    return { kind: "queue", queue: queue.info, created: false };
  }

  cancelMove({ name }: CommandOf<"cancelMove">): ModelReply {
    const queue = this.#find(name);
    if (queue === undefined) return refused("queueNotFound");
    const { info } = queue;
    if (info.state === "deleting") return refused("queueDeleting");
    if (info.partitions.some((one) => one.movingTo !== undefined && !one.isCancelled)) {
      const partitions = info.partitions.map((one) =>
        one.movingTo === undefined ? one : { ...one, isCancelled: true }
      );
      revise(queue, { partitions });
    }
    return { kind: "queue", queue: queue.info, created: false };
  }

  moved({ queueName, partitionId, revision, shard }: CommandOf<"partitionMoved">): void {
    const queue = this.#find(queueName);
    if (queue === undefined || queue.info.state === "deleting") return;
    const partition = queue.info.partitions.find(({ id }) => id === partitionId);
    const isNews = partition?.movingTo === shard && revision >= partition.movingSince!;
    if (isNews) reassign(queue, partition, shard);
  }

  /** The partition count of each shard after all moves. */
  #loads(shardCount: number): number[] {
    const loads = new Array<number>(shardCount).fill(0);
    const all = this.queues.flatMap(({ info, added }) => [...info.partitions, ...added]);
    for (const { shard, movingTo = shard } of all) if (movingTo < shardCount) loads[movingTo]!++;
    return loads;
  }

  delete({ name }: CommandOf<"deleteQueue">): ModelReply {
    const queue = this.#find(name);
    if (queue === undefined) return refused("queueNotFound");
    if (queue.info.state === "deleting") return { kind: "ok" };
    if (queue.info.settings.deletionProtection) return refused("queueProtected");
    const { growingFrom: _, heldKeyHashes: __, ...info } = queue.info;
    const partitions = [...info.partitions, ...queue.added]
      .map(({ isCancelled: _, ...partition }) => partition);
    const settings = { ...info.settings, partitions: partitions.length };
    queue.info = { ...info, settings, partitions, state: "deleting" };
    queue.added = [];
    queue.draining = [];
    queue.tasks = new Map(queue.info.partitions.map(({ id }) => [id, "delete"]));
    this.#updateFanOutSources(name);
    this.#shard.topics.queueDeleted(name);
    return { kind: "ok" };
  }

  done({ partitionId, action, revision = 0, shard }: CommandOf<"partitionDone">): void {
    if (action === "drain") return this.#drained(partitionId, revision);
    const queue = this.queues.find(({ tasks }) => tasks.get(partitionId) === action);
    if (queue === undefined) return;
    const partition = [...queue.info.partitions, ...queue.added]
      .find(({ id }) => id === partitionId)!;
    if (shard !== undefined && shard !== partition.shard) return;
    if (action === "delete" && partition.movingTo !== undefined) {
      return reassign(queue, partition, partition.movingTo);
    }
    if (action === "cancel") {
      if (revision < partition.movingSince!) return;
      reassign(queue, partition, partition.shard);
      queue.tasks.set(partitionId, "update");
      return;
    }
    queue.tasks.delete(partitionId);
    const isOld = action !== "delete" && revision < queue.info.revision;
    if (isOld) queue.tasks.set(partitionId, "update");
    else if (action === "update" && partition.isCancelled) queue.tasks.set(partitionId, "cancel");
    const left = [...queue.tasks.values()];
    if (action === "create" && !left.includes("create")) {
      if (queue.info.state === "creating") queue.info = { ...queue.info, state: "ready" };
      else {
        exposePartitions(queue);
        this.#updateFanOutSources(queue.info.name);
        this.#shard.topics.queueGrown(queue.info.name);
      }
    }
    if (action === "delete" && left.length === 0) {
      this.queues.splice(this.queues.indexOf(queue), 1);
    }
  }

  tasks(): PartitionTask[] {
    const items = this.queues.flatMap(({ info, tasks, added }) => {
      const { partitions: known } = info;
      const all = [...known, ...added];
      return all.filter(({ id }) => tasks.has(id)).map((one) => {
        const { id, number, shard: home, movingTo, isCancelled } = one;
        const isNew = number >= known.length;
        const growingFrom = isNew ? known.length : info.growingFrom;
        return {
          action: tasks.get(id)!,
          partitionId: id,
          shard: tasks.get(id) === "cancel" ? movingTo! : home,
          home,
          queueId: info.id,
          queueName: info.name,
          partitionNumber: number,
          paused: info.paused,
          revision: info.revision,
          settings: {
            ...info.settings,
            partitions: isNew ? all.length : info.settings.partitions,
            tags: {},
          },
          ...(growingFrom === undefined ? {} : { growingFrom }),
          ...(movingTo === undefined || isCancelled ? {} : { movingTo }),
          ...(info.settings.feeds.length === 0 ? {} : {
            feedPartitions: info.settings.feeds.map(({ queue }) => {
              const fed = this.#find(queue)?.info;
              return fed === undefined || fed.state === "deleting" ? 0 : fed.partitions.length;
            }),
          }),
        };
      });
    });
    return items.sort((a, b) => a.partitionId - b.partitionId);
  }

  #find(name: string): QueueModel | undefined {
    return this.queues.find(({ info }) => info.name === name);
  }

  #place(firstNumber: number, count: number, shardCount: number): PartitionInfo[] {
    return Array.from({ length: count }, (_, at) => {
      const id = this.#nextPartitionId++;
      return { id, number: firstNumber + at, shard: (id - 1) % shardCount };
    });
  }

  reportUniqueKeys(report: CommandOf<"reportUniqueKeys">): void {
    const queue = this.#find(report.queueName);
    if (queue === undefined || report.revision < queue.grownAt) return;
    const old = queue.info.partitions.slice(0, queue.info.growingFrom ?? 0);
    if (!old.some(({ id }) => id === report.partitionId)) return;
    queue.reports!.push(report);
    const bySender = [...Map.groupBy(queue.reports!, ({ partitionId }) => partitionId).values()];
    if (bySender.length < old.length) return;
    const heldKeyHashes = bySender.flatMap((all) =>
      all[0]!.hashes.filter((hash) => all.every(({ hashes }) => hashes.includes(hash)))
    );
    queue.info = { ...queue.info, heldKeyHashes };
  }

  #drained(partitionId: number, revision: number): void {
    const queue = this.queues.find(({ draining }) => draining.includes(partitionId));
    if (queue === undefined || revision < queue.grownAt) return;
    queue.draining = queue.draining.filter((id) => id !== partitionId);
    if (queue.draining.length > 0) return;
    const { growingFrom: _, heldKeyHashes: __, ...info } = queue.info;
    queue.info = info;
    revise(queue, {});
  }
}

function isMoving({ info }: QueueModel): boolean {
  return info.partitions.some(({ movingTo }) => movingTo !== undefined);
}

/** Assigns a partition to a shard. */
function reassign(queue: QueueModel, { id }: PartitionInfo, shard: number): void {
  const partitions = queue.info.partitions.map((one) =>
    one.id === id ? { id, number: one.number, shard } : one
  );
  queue.info = { ...queue.info, partitions };
}

/** Makes the new partitions of a queue visible, once all are created. */
function exposePartitions(queue: QueueModel): void {
  const { partitions: old, settings } = queue.info;
  const partitions = [...old, ...queue.added];
  queue.added = [];
  queue.draining = old.map(({ id }) => id);
  queue.grownAt = queue.info.revision + 1;
  queue.reports = [];
  revise(queue, {
    partitions,
    settings: { ...settings, partitions: partitions.length },
    growingFrom: old.length,
  });
}

/** Changes a queue, and adds update tasks for its partitions. */
function revise(queue: QueueModel, change: Partial<QueueInfo>): void {
  queue.info = { ...queue.info, ...change, revision: queue.info.revision + 1 };
  for (const { id } of queue.info.partitions) {
    queue.tasks.set(id, queue.tasks.get(id) ?? "update");
  }
}

function sameSettings(a: QueueSettings, b: QueueSettings): boolean {
  return JSON.stringify(a) === JSON.stringify({ ...a, ...b });
}

function isRouting({ deadLetterTopic, deadLetterForward }: QueueSettings): boolean {
  return deadLetterTopic !== "" || deadLetterForward !== "";
}

function destinationsOf(settings: QueueSettings): readonly (string | boolean)[] {
  const { deadLetterQueue, deadLetterTopic, deadLetterForward, discardDeadLetters } = settings;
  return [deadLetterQueue, deadLetterTopic, deadLetterForward, discardDeadLetters];
}
