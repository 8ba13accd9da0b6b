/**
 * The journal lets the logs of several shards share one sync.
 *
 * Each shard has its own log files, so concurrent writes would need one sync per shard. Instead,
 * the writes are also copied to the journal, where one write and one sync (a *round*) make them all
 * durable. The log files are synced only occasionally. After a crash, the next start first replays
 * the journal into them (`journal_recovery.ts`).
 *
 * A lone or large write is synced in its own file. So a busy shard pays nothing for the journal
 * while the other shards are idle.
 *
 * **Halves.** The journal is one file with two halves. While one half fills, all logs are synced,
 * which makes the other half obsolete and ready to be filled next. Each round records the oldest
 * round that is still needed, and a half is overwritten only once that record is durable. So a
 * missing round between the oldest and the newest means that the journal is corrupt.
 *
 * **Release.** Replay is idempotent, because log bytes never change. But a log file can be
 * truncated, or replaced by another file of the same name. Before that, the journal must invalidate
 * its writes to the file ({@linkcode Journal.release}).
 *
 * @module
 */

import {
  type FileHandle,
  type FileSystem,
  joinPath,
  readFull,
  writeAll,
} from "../../lib/runtime/file_system.ts";
import { afterSends } from "../../lib/runtime/soon.ts";
import { DiskFullError } from "../files/errors.ts";
import {
  attempt,
  attemptAsync,
  isUnreadable,
  openEmpty,
  syncDirectory,
} from "../files/failures.ts";
import {
  createdBytesOf,
  encodeJournalHeader,
  encodeRound,
  hasJournalHeader,
  journalHeaderBytes,
  type JournalWrite,
  roundBytesOf,
  roundHeaderBytes,
} from "./journal_format.ts";
import type { LogWrite, SegmentedLogOptions, SharedSync } from "../segments/log_options.ts";
import { recordAlignment } from "../files/record.ts";

interface PendingWrite extends JournalWrite, LogWrite {
  /** Encoded size within a round. */
  readonly bytes: number;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** Bounds on the size of a half, which scales with the segment size. */
const halfBytesMin = 4 << 10;
const halfBytesMax = 8 << 20;

/** Larger writes are not worth copying to the journal. */
const copiedBytesMax = 64 << 10;

/** A journal is created only if the free disk space is this many times its size. */
const freeSpaceFactorMin = 8;

/** Bytes written between syncs when creating a journal, to keep each sync short. */
const pieceBytes = 1 << 20;

/** Makes the writes of several logs durable with one sync. */
export class Journal implements SharedSync {
  readonly #files: FileSystem;
  readonly #directory: string;
  readonly #path: string;
  /** Length of the data directory's path, including the trailing slash. */
  readonly #prefixLength: number;
  readonly #salt: number;
  readonly #halfBytes: number;
  #isShared = false;
  /** Set by `end()`. Resolves when the journal is permanently removed. */
  #ending: Promise<void> | undefined;
  #file: FileHandle | undefined;
  /** Resolves when the file is created, or creation is skipped for lack of space. */
  #creating: Promise<void> | undefined;
  #waiting: PendingWrite[] = [];
  #running: Promise<void> | undefined;
  /** The sync function of each file that has writes in the journal, by path. */
  readonly #logs = new Map<string, LogWrite["sync"]>();
  /** The number of the last round. */
  #number = 0;
  /** The oldest round that is still needed, and that number as recorded in the last round. */
  #oldest = 1;
  #oldestRecorded = 1;
  /**
   * The half being filled (0 or 1), the number of its first round, and the write offset within it.
   */
  #half = 0;
  #halfBegin = 1;
  #halfEnd = 0;
  /** Resolves when the logs are synced, so that the rounds in the other half are obsolete. */
  #emptying: Promise<void> = Promise.resolve();
  #buffer: Uint8Array = new Uint8Array(roundHeaderBytes);
  #failure: unknown;
  /** Set if the next round must replace the file. */
  #isDamaged = false;
  /** The last round, while no other is needed. */
  #scrubbedNumber = 0;

  /**
   * @param directory The data directory.
   * @param salt The directory's secret salt.
   */
  constructor(
    files: FileSystem,
    directory: string,
    name: string,
    salt: number,
    { segmentBytesMax = Infinity }: Pick<SegmentedLogOptions, "segmentBytesMax"> = {},
  ) {
    this.#files = files;
    this.#directory = directory;
    this.#path = joinPath(directory, name);
    this.#prefixLength = this.#path.length - name.length;
    this.#salt = salt;
    const halfBytes = Math.min(halfBytesMax, Math.max(halfBytesMin, segmentBytesMax / 2));
    this.#halfBytes = halfBytes & -recordAlignment;
  }

  /** Whether logs share syncs. Otherwise each log is synced separately. */
  get isShared(): boolean {
    return this.#isShared && this.#ending === undefined;
  }

  /** Enables shared syncs. */
  share(): void {
    this.#isShared = true;
  }

  /**
   * Resolves when a write is durable.
   *
   * @throws {StorageFailedError} when the file system fails, now or before.
   */
  sync(write: LogWrite): Promise<void> {
    const { parts } = write;
    const bytes = parts.reduce((sum, { length }) => sum + length, 0);
    if (!this.isShared || bytes > Math.min(copiedBytesMax, this.#halfBytes / 4)) {
      return write.syncAlone();
    }
    return this.#join(write);
  }

  /**
   * Resolves when a file is durable and recovery will no longer replay writes into it. Only then
   * may it be truncated or replaced.
   *
   * @throws {StorageFailedError} when the file system fails, now or before.
   */
  async release(path: string): Promise<void> {
    const sync = this.#logs.get(path);
    if (sync === undefined) return;
    if (this.#ending === undefined) await sync();
    if (this.#ending !== undefined) return await this.#ending;
    await this.#join({ path, position: 0, parts: [], sync, syncAlone: sync });
  }

  /**
   * Makes a restart independent of the rounds written so far, which is cheaper than verifying them.
   * Replaces the file if it is missing or its header is damaged, and returns its path in that case.
   *
   * @throws {StorageFailedError} when the file system fails, now or before.
   */
  async scrub(): Promise<string[]> {
    if (this.#file === undefined || this.#ending !== undefined) return [];
    const isDamaged = this.#isDamaged = !this.#hasHeaderAndSize();
    if (!isDamaged) {
      if (this.#number === this.#scrubbedNumber) return [];
      const begin = this.#number + 1;
      await (this.#emptying = this.#emptying.then(() => this.#empty(begin)));
      if (this.#file === undefined || this.#ending !== undefined) return [];
    }
    // A round without writes records which rounds are obsolete.
    const sync = () => Promise.resolve();
    await this.#join({ path: this.#path, position: 0, parts: [], sync, syncAlone: sync });
    if (this.#number === this.#oldest) this.#scrubbedNumber = this.#number;
    return isDamaged ? [this.#path] : [];
  }

  #hasHeaderAndSize(): boolean {
    const header = new Uint8Array(journalHeaderBytes);
    try {
      using file = attempt("open", this.#path, () => this.#files.open(this.#path, { read: true }));
      attempt("read", this.#path, () => readFull(file, header, 0));
      return hasJournalHeader(header, this.#path) && file.size() >= createdBytesOf(header);
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      return false;
    }
  }

  /**
   * Syncs all logs and deletes the journal. Afterward each log is synced separately.
   *
   * @throws {StorageFailedError} when the file system fails, now or before.
   */
  end(): Promise<void> {
    return this.#ending ??= this.#end();
  }

  async #end(): Promise<void> {
    await this.#creating;
    await this.#running;
    try {
      if (this.#failure !== undefined) throw this.#failure;
      await this.#discard();
    } finally {
      this.#file?.close();
    }
  }

  #join(write: LogWrite): Promise<void> {
    const name = write.path.slice(this.#prefixLength);
    const bytes = roundBytesOf({ ...write, name });
    return new Promise((resolve, reject) => {
      this.#waiting.push({ ...write, name, bytes, resolve, reject });
      this.#running ??= this.#run();
    });
  }

  /** Writes rounds until no writes are pending. Never rejects. */
  async #run(): Promise<void> {
    // Batch all writes of this event loop turn into one round. Wait twice, because shards that
    // apply entries before they write arrive one `afterSends()` later.
    for (let i = 0; i < 2; i++) await afterSends();
    while (this.#waiting.length > 0) {
      const round = this.#takeRound();
      try {
        await this.#perform(round);
        for (const { resolve } of round) resolve();
      } catch (error) {
        // The disk contents are unknown, so the process must exit.
        this.#failure = error;
        for (const { reject } of round) reject(error);
      }
    }
    this.#running = undefined;
  }

  /** Takes as many pending writes as are certain to fit into a half. */
  #takeRound(): PendingWrite[] {
    let remainingBytes = this.#halfBytes / 2;
    const end = this.#waiting.findIndex(({ bytes }) => (remainingBytes -= bytes) < 0);
    return this.#waiting.splice(0, end < 0 ? this.#waiting.length : Math.max(1, end));
  }

  async #perform(round: readonly PendingWrite[]): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#isDamaged) await this.#discard();
    const isAlone = round.length === 1 && round[0]!.parts.length > 0;
    if (isAlone || !await this.#write(round)) {
      await Promise.all(round.map(({ syncAlone }) => syncAlone()));
    }
  }

  /** Makes writes durable in the journal. Returns `false` if there is no journal file. */
  async #write(round: readonly PendingWrite[]): Promise<boolean> {
    if (this.#file === undefined) {
      if (this.#isShared) this.#creating ??= this.#create();
      return false;
    }
    try {
      const bytes = round.reduce((sum, { bytes }) => sum + bytes, roundHeaderBytes);
      // Always leave space for the empty round that `#switchHalves()` may write.
      const end = this.#halfEnd + bytes + roundHeaderBytes;
      if (end > this.#halfBytes) await this.#switchHalves();
      if (this.#buffer.length < bytes) this.#buffer = new Uint8Array(2 * bytes);
      await this.#append(round);
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      this.#isShared = false;
      await this.#discard();
      return false;
    }
    for (const { path, parts, sync } of round) {
      if (parts.length > 0) this.#logs.set(path, sync);
      else this.#logs.delete(path);
    }
    return true;
  }

  async #append(writes: readonly JournalWrite[]): Promise<void> {
    const file = this.#file!;
    const oldest = this.#oldest;
    const round = { number: this.#number + 1, oldest, writes };
    const bytes = this.#buffer.subarray(0, encodeRound(round, this.#buffer, this.#salt));
    const position = journalHeaderBytes + this.#half * this.#halfBytes + this.#halfEnd;
    await writeDurably(file, this.#path, bytes, position);
    this.#number++;
    this.#oldestRecorded = oldest;
    this.#halfEnd += bytes.length;
  }

  /** Switches to the other half, once a durable round records that it is obsolete. */
  async #switchHalves(): Promise<void> {
    await this.#emptying;
    if (this.#oldestRecorded < this.#halfBegin) await this.#append([]);
    this.#half = 1 - this.#half;
    this.#halfBegin = this.#number + 1;
    this.#halfEnd = 0;
    this.#emptying = this.#empty(this.#halfBegin);
    // `#switchHalves()` or `#discard()` awaits this later and reports the failure.
    this.#emptying.catch(() => {});
  }

  /** Syncs the logs, which makes all rounds before `begin` obsolete. */
  async #empty(begin: number): Promise<void> {
    await this.#syncLogs();
    this.#oldest = Math.max(this.#oldest, begin);
  }

  /**
   * Syncs the journaled files one at a time, so that the sync of an append never queues behind all
   * of them. Skips files released meanwhile, which may be closed.
   */
  async #syncLogs(): Promise<void> {
    for (const sync of this.#logs.values()) await sync();
  }

  /** Creates the file in the background. Until then logs are synced separately. Never rejects. */
  async #create(): Promise<void> {
    const tempPath = `${this.#path}.new`;
    const size = journalHeaderBytes + 2 * this.#halfBytes;
    try {
      if (this.#files.freeBytes(this.#directory) < freeSpaceFactorMin * size) return;
      await makeFile(this.#files, tempPath, size);
      attempt("rename", tempPath, () => this.#files.rename(tempPath, this.#path));
      await syncDirectory(this.#files, this.#directory);
      this.#half = this.#halfEnd = 0;
      this.#halfBegin = this.#oldest = this.#oldestRecorded = this.#number + 1;
      this.#file = attempt("open", this.#path, () => this.#files.open(this.#path, { write: true }));
    } catch (error) {
      if (error instanceof DiskFullError) this.#isShared = false;
      else this.#failure = error;
    } finally {
      this.#creating = undefined;
    }
  }

  /** Syncs all logs and deletes the journal file. */
  async #discard(): Promise<void> {
    await this.#emptying;
    await this.#syncLogs();
    this.#file?.close();
    this.#file = undefined;
    this.#isDamaged = false;
    if (this.#files.exists(this.#path)) {
      attempt("remove", this.#path, () => this.#files.remove(this.#path));
      await syncDirectory(this.#files, this.#directory);
    }
    // Only now that the journal is gone may its files be truncated or replaced without a release.
    this.#logs.clear();
  }
}

/** Creates an empty, preallocated journal. Deletes the partial file if the disk is full. */
async function makeFile(files: FileSystem, path: string, size: number): Promise<void> {
  using file = openEmpty(files, path);
  try {
    const zeros = new Uint8Array(Math.min(pieceBytes, size));
    for (let at = 0; at < size; at += zeros.length) {
      await writeDurably(file, path, zeros.subarray(0, size - at), at);
    }
    await writeDurably(file, path, encodeJournalHeader(size), 0);
  } catch (error) {
    if (error instanceof DiskFullError) attempt("remove", path, () => files.remove(path));
    throw error;
  }
}

async function writeDurably(
  file: FileHandle,
  path: string,
  bytes: Uint8Array,
  position: number,
): Promise<void> {
  attempt("write", path, () => writeAll(file, bytes, position));
  await attemptAsync("sync", path, () => file.syncData());
}
