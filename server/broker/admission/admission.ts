/**
 * The one decision whether a shard's leader admits work that does not free resources
 * (`docs/internals/design/quotas.md`). It is not replicated, so nodes may have different limits.
 *
 * @module
 */

import { COMMANDS } from "../../../format/command_table.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import type { QuotaUse, Verdict } from "../../../format/resources.ts";
import { topicNameOf } from "../../../format/topic.ts";
import { type JobMemory, type QueueMemory, ROW_BYTES } from "../../queue/mod.ts";
import { Counts } from "../../queue/structures/counts.ts";
import { commandPartitionId, decodeCommand, hasResults } from "../../../lib/wire/mod.ts";
import { largestOwners, RANKING_CACHE_MS, withVisibleOwners } from "../cluster/largest_owners.ts";
import type { Demand, Refusal } from "../common/demand.ts";
import { DISK_SHARES } from "../common/disk_shares.ts";
import { limitOf, type Usage } from "../common/shares.ts";
import { type Context, queueOf } from "./context.ts";
import { pendingBytesOf } from "./memory.ts";
import { CHECKS, RULES } from "./rules.ts";

/**
 * A partition may always use this much memory for leases, and a consumer may always have
 * `PREFETCH_MIN`, so that a queue can drain during a shortage.
 */
const LEASES_BYTES_MIN = 1_024 * ROW_BYTES.lease;
const PREFETCH_MIN = 16;

/** Reports name owners that use this much, or a thousandth of the budget. */
const LARGE_BYTES = 1 << 20;

/** A ranking of more partitions is reused for proportionally longer. */
const RANKED_PER_PERIOD = 2_000;

/** How many refused owners are reported, and for how long after their last attempt. */
const BLOCKED_MAX = 64;
const BLOCKED_MS = 600_000;

/** A client that still waits repeats a refused request within this time. */
const WAITING_MS = 2_000;

export class Admission implements Context {
  readonly pendingByUser: Counts<string> = new Counts();
  readonly waitsByTenant: Counts<number> = new Counts();
  stateBytesWhenLow: number | undefined;
  /** By resource and owner, oldest first: the last refused demand. */
  readonly #refused = new Map<string, { readonly demand: Demand; readonly atMs: number }>();
  #largest: { readonly queues: readonly QueueMemory[]; readonly untilMs: number } | undefined;

  constructor(readonly shard: Context["shard"], readonly host: Context["host"]) {}

  /** Why a demand must wait; `undefined` if it is admitted. */
  admit(demand: Demand): Refusal | undefined {
    const refusal = this.preview(demand);
    // A move or a restore reports its own refusal.
    if (refusal === undefined || !isReportedAsBlocked(refusal) || demand.source === "arrival") {
      return refusal;
    }
    const key = keyOf(refusal);
    this.#refused.delete(key);
    // The command would keep its connection's buffer alive.
    const targets = demand.targets?.();
    const kept = { ...demand, command: undefined, targets: targets && (() => targets) };
    this.#refused.set(key, { demand: kept, atMs: this.host.clock.monotonic() });
    if (this.#refused.size > BLOCKED_MAX) this.#refused.delete(this.#refused.keys().next().value!);
    return refusal;
  }

  /** The same decision, without reporting its owner as blocked. */
  preview(demand: Demand): Refusal | undefined {
    const rule = RULES[demand.source];
    for (let column = 0; column < CHECKS.length; column++) {
      const mode = rule[1][column]!;
      // The cast is safe: the type of `RULES` guarantees that each mode fits its column's check.
      const shortage = typeof mode !== "string" && CHECKS[column]!(this, demand, mode as never);
      if (shortage) return { code: rule[0], ...shortage };
    }
    return undefined;
  }

  /**
   * Charges the memory of an admitted demand to its owner until the returned function is called.
   */
  hold(demand: Demand): () => void {
    const { source, user, partitionId = 0, count = 0, bytes = 0 } = demand;
    const { pending, tenants } = this.host.memory;
    const { copyLimits } = this.shard.reconcilers;
    // Long keys exceed the typical size, but not that of the request.
    const keyBytes = demand.hasOptions ? Math.min(bytes, count * COMMAND_BOUNDS.uniqueBytesMax) : 0;
    const memoryBytes = pendingBytesOf(this, demand) + keyBytes;
    const tenant = tenants.owners.length === 0 ? undefined : tenants.of(queueOf(this, demand));
    const isCopied = source === "publish" && copyLimits.appliesTo(partitionId);
    const charge = (sign: 1 | -1): void => {
      pending.bytes += sign * memoryBytes;
      if (user !== undefined) this.pendingByUser.add(user, sign * memoryBytes);
      else if (tenant !== undefined) pending.byTenant.add(tenant, sign * memoryBytes);
      if (source === "wait" && tenant !== undefined) this.waitsByTenant.add(tenant, sign);
      if (isCopied) copyLimits.reserve(partitionId, sign * bytes);
    };
    charge(1);
    return () => charge(-1);
  }

  /**
   * Charges a command's disk space to its owner until the returned function is called. The shard
   * calls this for every proposal, so that no source is forgotten.
   */
  holdDisk(encoded: Uint8Array): (() => void) | undefined {
    const { diskShares } = this.shard.reconcilers;
    if (!diskShares.isMeasuring) return undefined;
    const isSettle = encoded[0] === COMMANDS.settle.code;
    // No partition keeps the entry of a settle without results.
    if (isSettle && !hasResults(encoded)) return undefined;
    if (isSettle || encoded[0] === COMMANDS.publish.code) {
      return diskShares.hold(commandPartitionId(encoded), encoded.length);
    }
    const command = decodeCommand(encoded);
    if (command.kind === "settleAndPublish") {
      return diskShares.holdForward(command, encoded.length);
    }
    // The other commands change only the state, which is limited as memory.
    if (!("partitionId" in command)) return undefined;
    return diskShares.hold(command.partitionId, encoded.length);
  }

  /** A refusal for a user. Its fix also names the largest owners that the user may see. */
  explain({ code: _, ...verdict }: Refusal, canSee: (queue: string) => boolean): Verdict {
    const { memory, capacity } = this.host;
    if (verdict.resource === "disk") {
      return {
        ...verdict,
        fix: this.shard.reconcilers.diskShares.withCulprits(verdict.fix, canSee),
      };
    }
    if (verdict.resource !== "memory" || verdict.owner.kind === "user") return verdict;
    const isFilling = memory.stateBytes >= capacity.smallestMemory.stateBytesMax / 2;
    if (!isFilling && verdict.owner.kind !== "tenant") return verdict;
    const totalBytes = isFilling ? memory.stateBytes : verdict.used;
    // The ranking would blame other queues for definitions, and advise purging empty ones.
    if (this.#overheadBytesOf(verdict.owner) > totalBytes / 2) return verdict;
    // With half of the budget free, a tenant waits for its own queues.
    const isCause = ({ tenant }: QueueMemory): boolean =>
      isFilling || tenant?.policy === verdict.owner.name;
    const fix = withVisibleOwners(verdict.fix, {
      largest: this.largestQueues.filter(isCause),
      totalBytes,
      tenants: memory.tenants,
      tenantBytes: (tenant) => memory.measureTenant(tenant),
    }, canSee);
    return { ...verdict, fix };
  }

  #overheadBytesOf({ kind, name }: Verdict["owner"]): number {
    if (kind !== "tenant" && kind !== "queue") return 0;
    const { tenants } = this.host.memory;
    const tenant = kind === "tenant"
      ? tenants.policies.findIndex((policy) => policy.name === name)
      : undefined;
    return this.shard.machine.memory.overheadBytesOf(tenant, tenants, this.host.shardCount());
  }

  /**
   * The owners whose last refused demand would be refused again. The verdicts name no other owner.
   */
  blocked(): Verdict[] {
    const verdicts = new Map<string, Verdict>();
    for (const [key, { demand, atMs }] of this.#refused) {
      const isRecent = this.shard.leading && this.host.clock.monotonic() - atMs < BLOCKED_MS;
      if (!isRecent) this.#refused.delete(key);
      const refusal = isRecent && this.preview(demand);
      if (!refusal || !isReportedAsBlocked(refusal)) continue;
      const { code: _, ...verdict } = refusal;
      verdicts.set(keyOf(verdict), verdict);
    }
    return [...verdicts.values()];
  }

  /**
   * About how much memory an owner must free for a request that waits now. It is 0 if `bytesMax`
   * would not suffice, because the request then waits for something else, such as a backlog.
   */
  missingBytes(tenant: number | undefined, bytesMax: number): number {
    const { clock, memory: { tenants } } = this.host;
    for (const { demand, atMs } of this.#refused.values()) {
      const isOwn = demand.user === undefined && tenants.of(queueOf(this, demand)) === tenant;
      if (!isOwn || clock.monotonic() - atMs > WAITING_MS) continue;
      const fitsAfter = (freedBytes: number): boolean =>
        !this.preview({ ...demand, memoryBytes: pendingBytesOf(this, demand) - freedBytes });
      if (fitsAfter(0) || !fitsAfter(bytesMax)) continue;
      let bytes = bytesMax;
      while (bytes > 1 && fitsAfter(bytes / 2)) bytes /= 2;
      return bytes;
    }
    return 0;
  }

  /** What each tenant has on this node. Disk space is listed only while it is measured. */
  quotas(): QuotaUse[] {
    const { memory, capacity } = this.host;
    return memory.tenants.owners.flatMap((tenant) => {
      const { name, memoryQuotaBytes, diskQuotaBytes } = memory.tenants.policies[tenant]!;
      const ofMemory = memory.usage(capacity.smallestMemory.stateBytesMax, tenant, 0);
      const ofDisk = this.shard.reconcilers.diskShares.usageOf(tenant, 0);
      return [
        ...quotaUse(name, "memory", ofMemory, memoryQuotaBytes),
        ...quotaUse(name, "disk", ofDisk, diskQuotaBytes),
      ];
    });
  }

  /** The queues and tenants that use the most memory. */
  get largestQueues(): readonly QueueMemory[] {
    const atMs = this.host.clock.monotonic();
    if (this.#largest === undefined || atMs >= this.#largest.untilMs) {
      const { stateBytesMax } = this.host.capacity.smallestMemory;
      const bytesMin = Math.min(LARGE_BYTES, stateBytesMax / 1_000);
      const uses = [...this.shard.machine.memory.partitionUses()];
      const untilMs = atMs + RANKING_CACHE_MS * Math.max(1, uses.length / RANKED_PER_PERIOD);
      this.#largest = { queues: largestOwners(uses, this.host.memory.tenants, bytesMin), untilMs };
    }
    return this.#largest.queues;
  }

  /** The memory for job records, with the limit that applies to it. */
  jobMemory(): JobMemory | undefined {
    return this.shard.machine.jobMemory(this.host.capacity.smallestMemory.stateBytesMax);
  }

  /**
   * How many of `count` more messages may be leased. A lease takes more memory than a waiting
   * message.
   */
  leasesAllowed(partitionId: number, count: number): number {
    const { ready = 0, leased = 0 } = this.shard.machine.stats(partitionId) ?? {};
    const leaseBytes = this.leaseBytes(partitionId);
    const countMin = Math.max(0, Math.floor(LEASES_BYTES_MIN / leaseBytes) - leased);
    const fits = (added: number): boolean =>
      added <= countMin ||
      !this.preview({ source: "lease", partitionId, memoryBytes: added * leaseBytes });
    let added = Math.min(count, ready);
    if (fits(added)) return count;
    do added >>= 1; while (!fits(added));
    return Math.max(countMin, added);
  }

  /** The memory of one lease, with what its job may add. */
  leaseBytes(partitionId: number): number {
    return ROW_BYTES.lease + (this.shard.machine.activityOf(partitionId)?.leaseReserveBytes ?? 0);
  }

  prefetchAllowed(partitionId: number, prefetch: number): number {
    if (prefetch <= PREFETCH_MIN) return prefetch;
    return Math.max(PREFETCH_MIN, this.leasesAllowed(partitionId, prefetch));
  }
}

function quotaUse(
  policy: string,
  resource: QuotaUse["resource"],
  usage: Usage | undefined,
  statedQuota = 0,
): QuotaUse[] {
  if (usage?.owner === undefined || usage.capacity === Infinity) return [];
  const [used, quota] = [Math.round(usage.owner.used), Math.floor(usage.owner.quota)];
  const limit = Math.floor(limitOf(usage, resource === "disk" ? DISK_SHARES : 1));
  return [{ policy, resource, used, quota, limit, ...quota < statedQuota && { statedQuota } }];
}

/**
 * Whether a refusal is reported as blocking its owner. A queue at its own limit and a burst of
 * writes are ordinary backpressure, but a full topic is reported.
 */
function isReportedAsBlocked({ code, resource, owner }: Refusal): boolean {
  if (resource === "queue") return code === "queueFull" && topicNameOf(owner.name) !== undefined;
  return resource !== "backlog";
}

function keyOf({ resource, owner }: Verdict): string {
  return `${resource} ${owner.kind} ${owner.name}`;
}
