/**
 * Divides the last free disk space (`docs/internals/design/full-disks.md#the-floor`). Every command
 * passes here on its way to the log, also one that admission exempts.
 *
 * @module
 */

import { SettleOperation } from "../../../format/commands.ts";
import type { Command } from "../../queue/mod.ts";
import { Counts } from "../../queue/structures/counts.ts";
import { recordHeaderBytes } from "../../../storage/mod.ts";
import { diskFloor, hardDiskFloor } from "../common/disk_shares.ts";
import type { Refusal } from "../common/demand.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { floorUseOf } from "./commands.ts";
import type { Context } from "./context.ts";
import { floorRefusal } from "./disk.ts";
import { describeLastSpace } from "./wording.ts";

/**
 * This fraction of the floor is usable even if it is reserved for snapshots, because that
 * reservation is only an estimate.
 */
const USABLE_FRACTION = 1 / 8;

/** Even without free space, a purge may fit into the preallocated end of a segment. */
const ALLOWANCE_BYTES_MIN = 4 << 10;

/** Beyond this many allowances, all owners share one for each kind of command. */
const ALLOWANCES_MAX = 10_000;

export class Floor {
  /** By kind of command and owner: the bytes written below the floor. */
  #drawn = new Counts<string>();
  #largestLogBytes = 0;

  constructor(
    readonly shard: Context["shard"] & Pick<RunningShard, "store">,
    readonly host: Context["host"],
  ) {}

  get use(): readonly [rows: number, capacity: number] {
    return [this.#drawn.size, ALLOWANCES_MAX];
  }

  /**
   * Whether writing `bytes` more would use the floor, or the space that is reserved for snapshots.
   */
  isReachedBy(bytes: number): boolean {
    const { bytesAfterWrites, reserveBytes } = this.host.disk;
    const isReached = bytesAfterWrites - bytes - this.#snapshotBytes < diskFloor(reserveBytes);
    if (!isReached && this.#drawn.total > 0) this.#renew();
    return isReached;
  }

  /**
   * Charges a command to its allowance, or returns why it must wait.
   *
   * @param isAwaited Whether its proposer learns the outcome.
   */
  draw(command: Command, bytes: number, isAwaited: boolean): Refusal | undefined {
    const { disk } = this.host;
    const { logBytes } = this.shard.store;
    // Renew the allowances once compaction has reclaimed a third of the drawn bytes. Those are
    // estimates, so it may never reclaim all of them.
    if (this.#largestLogBytes - logBytes > this.#drawn.total / 3) this.#renew();
    this.#largestLogBytes = Math.max(this.#largestLogBytes, logBytes);
    const freeBytes = disk.bytesAfterWrites - bytes;
    const aboveBytes = freeBytes - hardDiskFloor(disk.reserveBytes);
    // A release that the leader proposes itself counts as freeing space. It keeps the shortage from
    // using a job's attempt (`refused_acks.ts`).
    const operation = command.kind === "settle" ? command.operation : undefined;
    const use = !isAwaited && operation === SettleOperation.return ? "frees" : floorUseOf(command);
    if (use === "stores" && aboveBytes >= 0) return undefined;
    // An ack needs a lease, so all consumers share one more allowance below the hard floor.
    const isShared = use === "consumes" && aboveBytes < 0;
    const isFreeing = use === "frees" || isShared;
    const leftBytes = isFreeing ? freeBytes : aboveBytes;
    const usableBytes = Math.max(
      leftBytes - this.#snapshotBytes,
      Math.min(leftBytes, USABLE_FRACTION * diskFloor(disk.reserveBytes)),
    );
    const owner = this.#drawn.size < ALLOWANCES_MAX ? this.#ownerOf(command, isFreeing) : "";
    const key = isShared ? use : `${use} ${command.kind} ${operation} ${owner}`;
    const isUsedUp = this.#drawn.of(key) > Math.max(usableBytes / 2, ALLOWANCE_BYTES_MIN);
    if (isUsedUp || !isFreeing && aboveBytes < 0) return floorRefusal(this.host, describeLastSpace);
    this.#drawn.add(key, bytes + recordHeaderBytes);
    return undefined;
  }

  /**
   * The space to keep for snapshots. None is kept if a snapshot does not fit anyway, because
   * consumers then need that space to shrink the state.
   */
  get #snapshotBytes(): number {
    const { reservedBytes, blockedBytes } = this.host.disk.snapshots;
    return blockedBytes > 0 ? 0 : reservedBytes;
  }

  #renew(): void {
    this.#drawn = new Counts();
    this.#largestLogBytes = 0;
  }

  /**
   * The owner of a command's allowance. For freeing space, that is the queue instead of its tenant,
   * so that repeated purges of one queue cannot prevent the purge of another.
   */
  #ownerOf(command: Command, isByQueue: boolean): string | number {
    const { machine } = this.shard;
    const queue = "partitionId" in command
      ? machine.identity(command.partitionId)?.queueName
      : "name" in command && machine.catalog?.find(command.name)?.name;
    if (queue) return isByQueue ? queue : this.host.memory.tenants.of(queue) ?? queue;
    if (command.kind === "openSession") return command.user ?? "";
    return "sessionId" in command && machine.memory.sessions.get(command.sessionId!)?.user || "";
  }
}
