/**
 * Reads a backup file (`backup_format.ts`) as a stream, from a disk or a pipe.
 *
 * Every byte is verified before it is used, and a final check confirms that no message is missing.
 * Only one block of messages is in memory at a time. The states take as much memory as on a node.
 *
 * @module
 */

import { zstdDecompressSync } from "node:zlib";
import { COMMAND_BOUNDS, isIntegerIn } from "../../../format/limits.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import {
  FEATURE_LEVEL,
  LiveEntries,
  type MachineRestorer,
  ShardMachine,
  type Transfer,
} from "../../queue/mod.ts";
import { crc32c, decodeRecords, IndexSet, type RecordEntry } from "../../../storage/mod.ts";
import { concatBytes, decodePart, decodeUtf8, partBytesAt } from "../../../lib/wire/mod.ts";
import {
  type BackupHeader,
  backupVersion,
  blockHeaderBytes,
  BlockKind,
  decodeBlockHeader,
  linesCrc,
} from "./backup_format.ts";
import { UNSENT_ID } from "./pending_copies.ts";

/** The maximum size of a header line. */
const headBytesMax = 1 << 20;

/** A block has at most one snapshot part of 1 GiB, after others that did not fill it. */
const blockBytesMax = (1024 + 64) << 20;

/** A restore completes the transfers to a topic, even if the topic was full. */
const SAVED_LIMITS = {
  topicCopies: Number.MAX_SAFE_INTEGER,
  topicCopyPages: Number.MAX_SAFE_INTEGER,
};

/** The file is not a backup, or this version cannot read it. */
export class BackupFileError extends Error {
  override name = "BackupFileError";
}

/** A message in transit to another queue. */
export interface SavedTransfer {
  /** The source shard, whose log has the message. */
  readonly shard: number;
  readonly transfer: Transfer;
}

/** A run of log entries from one shard. */
export interface BackupEntries {
  readonly shard: number;
  /** In index order, with gaps. They stay valid after the next block is read. */
  readonly entries: readonly RecordEntry[];
}

interface Block {
  readonly kind: number;
  readonly shard: number;
  readonly bytes: Uint8Array;
}

/**
 * A backup that is being read.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 * import { sampleBackup } from "./_testing.ts";
 *
 * const backup = await BackupReader.open([await sampleBackup()], "shop.backup");
 * assertEquals(backup.machines[0]!.catalog!.list().map(({ name }) => name), ["jobs"]);
 * for await (const { shard, entries } of backup.entries()) {
 *   assertEquals([shard < backup.machines.length, entries.length > 0], [true, true]);
 * }
 * ```
 */
export class BackupReader {
  readonly head: BackupHeader;
  /** The state of each shard at the moment of the backup. */
  readonly machines: readonly ShardMachine[];
  readonly #blocks: BlockReader;
  /** The first block after the states. */
  readonly #first: Block;
  readonly #states: readonly StateReader[];

  private constructor(
    blocks: BlockReader,
    head: BackupHeader,
    states: readonly StateReader[],
    first: Block,
  ) {
    this.#blocks = blocks;
    this.head = head;
    this.machines = states.map((state) => state.finish());
    this.#states = states;
    this.#first = first;
  }

  /**
   * Reads the states of all shards.
   *
   * @param source The bytes of the file, in pieces of any size.
   * @param name The file's name in error messages.
   * @throws {BackupFileError} If the file is not a backup, corrupt, truncated, or from a later
   *   version.
   */
  static async open(
    source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    name: string,
  ): Promise<BackupReader> {
    const blocks = new BlockReader(source, name);
    const head = await blocks.head();
    const states = Array.from({ length: head.shards }, (_, shard) => new StateReader(shard));
    let block = await blocks.next();
    for (; block.kind === BlockKind.state; block = await blocks.next()) {
      const { shard, bytes } = block;
      blocks.check(() => {
        if (states[shard] === undefined) throw new RangeError(`Unknown shard ${shard}`);
        states[shard].take(bytes);
      });
    }
    return blocks.check(() => new BackupReader(blocks, head, states, block));
  }

  /**
   * Lists the messages that were in transit between queues. Transfers that their target had already
   * stored are omitted, even if they are still in the outbox. Copies that wait in a queue or topic
   * of the backup are omitted too: see `ShardMachine.pendingCopies()`.
   */
  *transfers(): Generator<SavedTransfer> {
    const catalog = this.machines[0]?.catalog;
    for (const [shard, { outbox }] of this.machines.entries()) {
      for (const { target: { queue, partition }, transfers } of outbox.lanes) {
        const place = catalog?.find(queue)?.partitions.find(({ number }) => number === partition);
        const taken = place && this.#states[place.shard]?.lastAccepted.get(`${place.id}/${shard}`);
        for (const transfer of transfers.values()) {
          if (transfer.id > (taken ?? 0)) yield { shard, transfer };
        }
      }
      for (const transfer of this.#states[shard]!.unsent) yield { shard, transfer };
    }
  }

  /**
   * Reads the entries that the states reference, shard by shard. Can be called once. The backup is
   * fully verified when the iteration ends.
   *
   * @throws {BackupFileError} If the file is corrupt or truncated.
   */
  async *entries(): AsyncGenerator<BackupEntries, void> {
    const counts = this.#states.map(() => 0);
    let block = this.#first;
    for (; block.kind === BlockKind.entries; block = await this.#blocks.next()) {
      const { shard, bytes } = block;
      const entries = this.#blocks.check(() => decodeRecords(bytes, true));
      const needed = this.#states[shard]?.needed;
      for (const { index } of entries) if (needed?.has(index)) counts[shard]!++;
      yield { shard, entries };
    }
    if (block.kind !== BlockKind.end) {
      throw this.#blocks.corruptError(`unknown block ${block.kind}`);
    }
    for (const [shard, { needed: { size } }] of this.#states.entries()) {
      if (counts[shard] === size) continue;
      throw this.#blocks.corruptError(`shard ${shard} is missing ${size - counts[shard]!} entries`);
    }
    await this.#blocks.finish();
  }
}

/** Rebuilds the state machine of one shard, and collects the entries that it references. */
class StateReader {
  readonly needed: IndexSet = new IndexSet();
  /** By partition and source shard: the newest transfer that has arrived. */
  readonly lastAccepted = new Map<string, number>();
  /** In a partial backup: the copies that waited in other queues or topics. */
  readonly unsent: Transfer[] = [];
  readonly #live = new LiveEntries((index) => this.needed.add(index));
  readonly #restorer: MachineRestorer;

  constructor(shard: number) {
    this.#restorer = ShardMachine.restorer({ shard, limits: SAVED_LIMITS });
  }

  take(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      const end = at + partBytesAt(bytes, at);
      const part = decodePart(bytes.subarray(at, end));
      this.#live.take(part);
      while (this.#live.step());
      if (part.kind === "transferMarks") {
        for (const mark of part.marks) {
          this.lastAccepted.set(`${mark.partitionId}/${mark.sourceShard}`, mark.id);
        }
      }
      if (part.kind === "transfers" && part.transfers[0]?.id === UNSENT_ID) {
        this.unsent.push(...part.transfers);
        // The end marker counts the parts.
        this.#restorer.take({ ...part, transfers: [] });
      } else this.#restorer.take(part);
      at = end;
    }
  }

  finish(): ShardMachine {
    return this.#restorer.finish();
  }
}

/** Splits a file into its header and blocks, and verifies them. */
class BlockReader {
  readonly #source: AsyncIterator<Uint8Array> | Iterator<Uint8Array>;
  readonly #name: string;
  /** The buffered input, and its length. */
  #pieces: Uint8Array[] = [];
  #bytes = 0;
  /** The seed of the next checksum. */
  #crc = 0;

  constructor(source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>, name: string) {
    this.#source = Symbol.asyncIterator in source
      ? source[Symbol.asyncIterator]()
      : source[Symbol.iterator]();
    this.#name = name;
  }

  async head(): Promise<BackupHeader> {
    const first = new TextDecoder().decode(await this.#readLine());
    const match = /^flowmq backup (\d+) ([0-9a-f]{8})\n$/.exec(first);
    if (match === null) {
      throw new BackupFileError(
        `Cannot read ${this.#name}: not a FlowMQ backup. Specify a file created by \`flowmq backup\``,
      );
    }
    const second = await this.#readLine();
    this.#crc = linesCrc(`flowmq backup ${match[1]} `, second);
    if (this.#crc !== parseInt(match[2]!, 16)) {
      throw this.corruptError("header checksum mismatch");
    }
    const head: BackupHeader = this.check(() => ({ ...JSON.parse(decodeUtf8(second)) }));
    if (Number(match[1]) > backupVersion) {
      throw new BackupFileError(
        `Cannot read ${this.#name}: it was created by flowmq ${head.program}. ` +
          "Use that version or later",
      );
    }
    // An older command can back up a newer cluster, so `program` may be unable to read the file.
    // A minor version adds at most one level, so no earlier version can have this one.
    if (head.level > FEATURE_LEVEL) {
      throw new BackupFileError(
        `Cannot read ${this.#name}: it is from a cluster at feature level ${head.level}. ` +
          `Use flowmq 0.${head.level + 1}.0 or later`,
      );
    }
    if (!isIntegerIn(head.shards, 1, COMMAND_BOUNDS.shardCountMax)) {
      throw this.corruptError("invalid number of shards");
    }
    return head;
  }

  async next(): Promise<Block> {
    const head = decodeBlockHeader(await this.#readExactly(blockHeaderBytes), this.#crc);
    if (head === undefined) throw this.corruptError("checksum mismatch");
    this.#crc = head.headCrc;
    if (Math.max(head.packedBytes, head.bytes) > blockBytesMax) {
      throw this.corruptError(`a block is larger than the limit of ${blockBytesMax} bytes`);
    }
    const packed = await this.#readExactly(head.packedBytes);
    if (crc32c(packed) !== head.crc) throw this.corruptError("checksum mismatch");
    const options = { maxOutputLength: head.bytes + 1 };
    const bytes = this.check(() => new Uint8Array(zstdDecompressSync(packed, options)));
    if (bytes.length !== head.bytes) throw this.corruptError("length mismatch");
    return { kind: head.kind, shard: head.shard, bytes };
  }

  /** Checks that no data follows the end block. */
  async finish(): Promise<void> {
    if (this.#bytes > 0 || await this.#fill()) {
      throw this.corruptError("unexpected data after the end block");
    }
  }

  /** Decodes verified bytes, and reports a failure as a corrupt file. */
  check<T>(work: () => T): T {
    try {
      return work();
    } catch (error) {
      throw this.corruptError(messageOf(error), error);
    }
  }

  corruptError(reason: string, cause?: unknown): BackupFileError {
    return new BackupFileError(
      `Cannot read ${this.#name}: the file is corrupt (${reason}). ` +
        "Use another copy, or an earlier backup",
      { cause },
    );
  }

  /** Reads one line, including its line break. */
  async #readLine(): Promise<Uint8Array> {
    for (let scanned = 0;;) {
      let before = 0;
      for (const piece of this.#pieces) {
        const at = before + piece.length <= scanned ? -1 : piece.indexOf(10);
        if (at >= 0) return await this.#readExactly(before + at + 1);
        before += piece.length;
      }
      scanned = before;
      // Limit the line length, because a file of another type may have no line breaks at all.
      if (this.#bytes > headBytesMax || !await this.#fill()) {
        return await this.#readExactly(this.#bytes);
      }
    }
  }

  /** Reads exactly `count` bytes. */
  async #readExactly(count: number): Promise<Uint8Array> {
    while (this.#bytes < count) {
      if (await this.#fill()) continue;
      throw new BackupFileError(
        `Cannot read ${this.#name}: the file is truncated. ` +
          "Copy it again, or use an earlier backup",
      );
    }
    const bytes = this.#pieces.length === 1 ? this.#pieces[0]! : concatBytes(this.#pieces);
    this.#pieces = [bytes.subarray(count)];
    this.#bytes -= count;
    return bytes.subarray(0, count);
  }

  /** Waits for more bytes. Returns `false` at the end of the file. */
  async #fill(): Promise<boolean> {
    const { done, value } = await this.#source.next();
    if (done) return false;
    this.#pieces.push(value);
    this.#bytes += value.length;
    return true;
  }
}
