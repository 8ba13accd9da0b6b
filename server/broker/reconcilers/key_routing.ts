/**
 * Keeps transfers in key order when their target queue has grown since they entered the outbox.
 *
 * A transfer is **misrouted** if its key has moved from its target partition to a newer one. The
 * target rejects it, and the outbox reconciler reroutes it to the next partition that its key moved
 * to, repeatedly if needed. Until then, no later transfer is sent to a partition with a higher
 * number, because it could overtake the misrouted one.
 *
 * @module
 */

import type { Transfer, TransferLane, TransferTarget } from "../../queue/mod.ts";
import { isBlockToken } from "../../../format/transfer.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { nextPartitionOfKey, readMessageDetails } from "../../../lib/wire/mod.ts";
import { StepReader } from "../common/message_reader.ts";
import type { RunningShard } from "../common/running_shard.ts";

/** The most keys that one call reads from the log. */
const READS_MAX = 1_024;

/**
 * The scan progress of a lane (the transfers to one partition): with `partitions` partitions, no
 * transfer with an ID below `nextId` is misrouted.
 */
interface Scan {
  readonly partitions: number;
  nextId: number;
}

/** Finds the misrouted transfers in the outbox of a shard. */
export class KeyRouting {
  readonly #shard: RunningShard;
  readonly #clock: Clock;
  /** A lane that receives rerouted transfers is a new object, so it is scanned again. */
  readonly #scans = new WeakMap<TransferLane, Scan>();

  constructor(shard: RunningShard, clock: Clock) {
    this.#clock = clock;
    this.#shard = shard;
  }

  /**
   * The highest id, up to `lastId`, that may go to a partition without overtaking a misrouted
   * transfer. Returns `undefined` if there are more keys to read: call it again.
   *
   * @param partitions The partition count of the queue. It may be outdated, as long as it includes
   *   the target.
   */
  sendableTo(target: TransferTarget, partitions: number, lastId: number): number | undefined {
    if (target.partition === 0) return lastId;
    const reader = new StepReader(this.#shard, this.#clock);
    let reads = 0;
    for (const lane of this.#shard.machine.outbox.lanesTo(target.queue)) {
      if (lane.target.partition >= target.partition) continue;
      let scan = this.#scans.get(lane);
      if (scan?.partitions !== partitions) this.#scans.set(lane, scan = { partitions, nextId: 0 });
      if (scan.nextId > lastId) continue;
      for (const transfer of transfersIn(lane, scan.nextId, lastId)) {
        scan.nextId = transfer.id;
        if (++reads > READS_MAX + target.partition) return undefined;
        if (reads > target.partition && reader.pauseBefore(transfer.entryIndex)) return undefined;
        if (nextPartition(reader, transfer) < partitions) {
          lastId = transfer.id - 1;
          break;
        }
      }
      scan.nextId = lastId + 1;
    }
    return lastId;
  }

  /**
   * The ids of the first misrouted transfers, by the partition that their keys moved to next. It
   * stops early only once it has found one. Otherwise a rejected batch would be sent again forever.
   */
  misrouted(transfers: IteratorObject<Transfer>, partitions: number): Map<number, number[]> {
    const reader = new StepReader(this.#shard, this.#clock);
    const ids = new Map<number, number[]>();
    let reads = 0;
    for (const transfer of transfers) {
      if (ids.size > 0 && (++reads >= READS_MAX || reader.pauseBefore(transfer.entryIndex))) break;
      const partition = nextPartition(reader, transfer);
      if (partition >= partitions) continue;
      if (ids.get(partition)?.push(transfer.id) === undefined) ids.set(partition, [transfer.id]);
    }
    return ids;
  }
}

/**
 * The next partition that a transfer's key moves to as the queue grows; `Infinity` without a key,
 * or if its key waits for it in its target.
 */
function nextPartition(reader: StepReader, { target, entryIndex, position }: Transfer): number {
  const data = reader.read(entryIndex, position);
  const { key, unique } = readMessageDetails(data, reader.bounds.start);
  return key === undefined || isBlockToken(unique)
    ? Infinity
    : nextPartitionOfKey(key, target.partition);
}

/**
 * Yields a lane's transfers in a range of IDs. A stalled lane can be far longer than the range, so
 * this walks the shorter of the two.
 */
function* transfersIn(
  { transfers }: TransferLane,
  firstId: number,
  lastId: number,
): Generator<Transfer> {
  if (lastId - firstId < transfers.size) {
    for (let id = firstId; id <= lastId; id++) if (transfers.has(id)) yield transfers.get(id)!;
    return;
  }
  for (const transfer of transfers.values()) {
    if (transfer.id > lastId) return;
    if (transfer.id >= firstId) yield transfer;
  }
}
