/**
 * Storage errors, grouped by how the caller handles them.
 *
 * - The process must exit: {@linkcode StorageFailedError}, {@linkcode DiskFullError}.
 * - A replica is corrupt and needs repair: {@linkcode CorruptRecordError},
 *   {@linkcode CorruptFileError}, {@linkcode ForgottenEntriesError},
 *   {@linkcode ForgottenTermError}.
 * - The operator used the wrong directory or version: {@linkcode DataDirectoryLockedError},
 *   {@linkcode DataDirectoryMismatchError}, {@linkcode ForeignDirectoryError},
 *   {@linkcode ForeignStateError}, {@linkcode RemovedNodeError},
 *   {@linkcode UnsupportedFormatError}.
 *
 * @module
 */

/**
 * A write or sync failed, so the disk contents are unknown: after a failed sync the page cache may
 * hold data that the disk lacks. The store rejects further writes and the process must exit. The
 * next start reads the actual state.
 */
export class StorageFailedError extends Error {
  override name = "StorageFailedError";

  /** What failed, such as `write` or `sync`. */
  readonly operation: string;
  readonly path: string;

  constructor(operation: string, path: string, cause: unknown) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    super(`Cannot ${operation} ${path}: ${reason}`, { cause });
    this.operation = operation;
    this.path = path;
  }
}

/** A {@linkcode StorageFailedError} that an operator can fix by freeing disk space. */
export class DiskFullError extends StorageFailedError {
  override name = "DiskFullError";
}

/** A record is corrupt at a position where a crash cannot have torn it. */
export class CorruptRecordError extends Error {
  override name = "CorruptRecordError";
  readonly path: string;
  /** Byte offset of the corrupt record in the file. */
  readonly offset: number;
  /** The log index of the corrupt record. */
  readonly index: number;
  readonly reason: string;

  constructor(path: string, offset: number, index: number, reason: string) {
    super(`Corrupt record in ${path} at byte ${offset}, log index ${index}: ${reason}`);
    this.path = path;
    this.offset = offset;
    this.index = index;
    this.reason = reason;
  }
}

/** A file is corrupt, or is missing although other files require it. */
export class CorruptFileError extends Error {
  override name = "CorruptFileError";
  readonly path: string;
  readonly reason: string;
  /** The file's first log index, if it helps to identify what is missing. */
  readonly index: number | undefined;

  constructor(path: string, reason: string, index?: number) {
    super(`Corrupt file ${path}: ${reason}`);
    this.path = path;
    this.reason = reason;
    this.index = index;
  }
}

/** A directory is not empty and is not a FlowMQ data directory. */
export class ForeignDirectoryError extends Error {
  override name = "ForeignDirectoryError";

  constructor(path: string, entry: string) {
    super(`Directory ${path} is not empty and is not a FlowMQ data directory (it holds ${entry})`);
  }
}

/** The disk was rolled back: it lacks entries that this node acknowledged. */
export class ForgottenEntriesError extends Error {
  override name = "ForgottenEntriesError";

  constructor(shard: number, index: number, lastIndex: number) {
    super(
      `The log of shard ${shard} ends at ${lastIndex}, but this node had acknowledged entry ` +
        `${index}: its disk was rolled back`,
    );
  }
}

/** The disk was rolled back: peers have seen a later term from this node than it has stored. */
export class ForgottenTermError extends Error {
  override name = "ForgottenTermError";

  constructor(shard: number, term: number) {
    super(`This node has lost term ${term} of shard ${shard}: its disk was rolled back`);
  }
}

/** Bytes from the network or a tool are not valid records. */
export class MalformedRecordError extends Error {
  override name = "MalformedRecordError";

  /** `offset` is the start of the invalid record. */
  constructor(offset: number, reason: string) {
    super(`Malformed record at byte ${offset}: ${reason}`);
  }
}

/** Another process uses the data directory. */
export class DataDirectoryLockedError extends Error {
  override name = "DataDirectoryLockedError";
  readonly path: string;
  /** The process that holds the lock, if known. */
  readonly pid: number | undefined;

  constructor(path: string, pid: number | undefined) {
    const holder = pid === undefined ? "another process" : `process ${pid}`;
    super(`Cannot use data directory ${path}: ${holder} is using it`);
    this.path = path;
    this.pid = pid;
  }
}

/** The fields that identify a directory's owner. */
type Ownership = "clusterId" | "nodeId" | "shard";

/** The data directory belongs to another cluster or node than the one that opens it. */
export class DataDirectoryMismatchError extends Error {
  override name = "DataDirectoryMismatchError";
  readonly path: string;
  readonly field: Ownership;
  readonly found: string;
  readonly expected: string;

  constructor(path: string, field: Ownership, found: string, expected: string) {
    const noun = { clusterId: "cluster", nodeId: "node", shard: "shard" }[field];
    super(`Cannot use directory ${path} for ${noun} ${expected}: it belongs to ${noun} ${found}`);
    this.path = path;
    this.field = field;
    this.found = found;
    this.expected = expected;
  }
}

/** This directory's node was removed from the cluster. */
export class RemovedNodeError extends Error {
  override name = "RemovedNodeError";
  readonly path: string;
  readonly node: number;

  constructor(path: string, node: number) {
    super(`Cannot use data directory ${path}: node ${node} was removed from the cluster`);
    this.path = path;
    this.node = node;
  }
}

/**
 * The cluster was recovered from a lost majority without this node. Its directory may hold data
 * that the recovered nodes lack.
 */
export class LeftOutNodeError extends RemovedNodeError {
  override name = "LeftOutNodeError";
  override message =
    `Cannot use data directory ${this.path}: the cluster was recovered without node ${this.node}`;
}

/** A file was written by a newer version. */
export class UnsupportedFormatError extends Error {
  override name = "UnsupportedFormatError";
  readonly path: string;
  readonly version: number;

  constructor(path: string, version: number, versionMax: number) {
    super(
      `Cannot read ${path}: its format is newer than this program supports ` +
        `(version ${version}, supported up to ${versionMax})`,
    );
    this.path = path;
    this.version = version;
  }
}

/**
 * A snapshot is intact, but holds state from another version that this one cannot decode. The disk
 * is healthy, so the replica must not be discarded.
 */
export class ForeignStateError extends Error {
  override name = "ForeignStateError";

  constructor(shard: number, cause: Error) {
    super(
      `Cannot read the snapshot of shard ${shard}: another version of flowmq wrote it, or a ` +
        `bug has damaged it. ${cause.message}`,
      { cause },
    );
  }
}
