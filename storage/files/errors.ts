/**
 * What can go wrong with files, by what the caller does about it.
 *
 * - The process must end: {@linkcode StorageFailedError}, {@linkcode DiskFullError}.
 * - A copy is damaged and wants repair: {@linkcode CorruptRecordError}, {@linkcode CorruptFileError},
 *   {@linkcode ForgottenEntriesError}, {@linkcode ForgottenTermError}.
 * - The person who started the process gave the wrong directory, or the wrong program:
 *   {@linkcode DataDirectoryLockedError}, {@linkcode DataDirectoryMismatchError},
 *   {@linkcode ForeignDirectoryError}, {@linkcode ForeignStateError}, {@linkcode RemovedNodeError},
 *   {@linkcode UnsupportedFormatError}.
 *
 * @module
 */

/**
 * A write or sync failed. From then on nobody knows what the disk holds: after a failed sync the page
 * cache may claim what the disk does not have. So the store accepts nothing more and the process must
 * end; the next start reads what is really there.
 */
export class StorageFailedError extends Error {
  override name = "StorageFailedError";

  /** `operation` is what failed, such as `write` or `sync`. */
  constructor(operation: string, path: string, cause: unknown) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    super(`Cannot ${operation} ${path}: ${reason}`, { cause });
  }
}

/** The disk is full: a {@linkcode StorageFailedError} for a reason that a person can remove. */
export class DiskFullError extends StorageFailedError {
  override name = "DiskFullError";
}

/** A record is not what was once written, at a place where a crash cannot have torn it. */
export class CorruptRecordError extends Error {
  override name = "CorruptRecordError";
  readonly path: string;
  /** Where in the file the damaged record begins, in bytes. */
  readonly offset: number;
  /** The log index of the damaged record. */
  readonly index: number;
  readonly reason: string;

  constructor(path: string, offset: number, index: number, reason: string) {
    super(`Damaged record in ${path} at byte ${offset}, log index ${index}: ${reason}`);
    this.path = path;
    this.offset = offset;
    this.index = index;
    this.reason = reason;
  }
}

/** A file that is read as a whole is damaged, or missing where others say that it must be there. */
export class CorruptFileError extends Error {
  override name = "CorruptFileError";
  readonly path: string;
  readonly reason: string;
  /** The first log index of the file, where that helps to tell what is missing. */
  readonly index: number | undefined;

  constructor(path: string, reason: string, index?: number) {
    super(`Damaged file ${path}: ${reason}`);
    this.path = path;
    this.reason = reason;
    this.index = index;
  }
}

/** A directory holds files, but none that a node has written: it is somebody else's. */
export class ForeignDirectoryError extends Error {
  override name = "ForeignDirectoryError";

  constructor(path: string) {
    super(`Directory ${path} holds other files, and no data of a node`);
  }
}

/** A disk was rolled back: others know of entries that it had and no longer has. */
export class ForgottenEntriesError extends Error {
  override name = "ForgottenEntriesError";

  constructor(shard: number, index: number, lastIndex: number) {
    super(
      `The log of shard ${shard} ends at ${lastIndex}, but this node had acknowledged entry ` +
        `${index}: its disk was rolled back`,
    );
  }
}

/** A disk was rolled back: others have heard this node speak of a later term than it knows. */
export class ForgottenTermError extends Error {
  override name = "ForgottenTermError";

  constructor(shard: number, term: number) {
    super(`This node has forgotten term ${term} of shard ${shard}: its disk was rolled back`);
  }
}

/** Bytes from the network, or from a tool, are not the records that they should be. */
export class MalformedRecordError extends Error {
  override name = "MalformedRecordError";

  /** `offset` is where in the bytes the bad record begins. */
  constructor(offset: number, reason: string) {
    super(`Malformed record at byte ${offset}: ${reason}`);
  }
}

/** Another process uses the data directory. */
export class DataDirectoryLockedError extends Error {
  override name = "DataDirectoryLockedError";
  readonly path: string;
  /** The process that has it, if it could be told. */
  readonly pid: number | undefined;

  constructor(path: string, pid: number | undefined) {
    const holder = pid === undefined ? "another process" : `process ${pid}`;
    super(`Cannot use data directory ${path} as ${holder} is using it`);
    this.path = path;
    this.pid = pid;
  }
}

/** What a data directory says whose it is. */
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
    super(`Cannot use directory ${path} for ${noun} ${expected} as it belongs to ${noun} ${found}`);
    this.path = path;
    this.field = field;
    this.found = found;
    this.expected = expected;
  }
}

/** The cluster has let the node of this data directory go. */
export class RemovedNodeError extends Error {
  override name = "RemovedNodeError";
  readonly path: string;
  readonly node: number;

  constructor(path: string, node: number) {
    super(`Cannot use data directory ${path} as its node ${node} was removed from the cluster`);
    this.path = path;
    this.node = node;
  }
}

/** Other nodes were recovered as a cluster without this node. Its directory may hold data that they lack. */
export class LeftOutNodeError extends RemovedNodeError {
  override name = "LeftOutNodeError";
  override message =
    `Cannot use data directory ${this.path} because the cluster was recovered without its node ${this.node}`;
}

/** A file was written by a newer program. */
export class UnsupportedFormatError extends Error {
  override name = "UnsupportedFormatError";
  readonly path: string;
  readonly version: number;

  constructor(path: string, version: number, versionMax: number) {
    super(
      `Cannot read ${path} as its format is newer than this program: ` +
        `version ${version}, supported up to ${versionMax}`,
    );
    this.path = path;
    this.version = version;
  }
}

/**
 * A snapshot is whole, but this program does not understand the state in it: another version wrote it.
 * Nothing is wrong with the disk, and the replica must not be given up for it.
 */
export class ForeignStateError extends Error {
  override name = "ForeignStateError";

  constructor(shard: number, cause: Error) {
    super(
      `Cannot read the snapshot of shard ${shard} as another version of flowmq wrote it. ${cause.message}`,
      { cause },
    );
  }
}
