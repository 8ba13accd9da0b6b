/**
 * Serializes the queue state machine, for disk and for other nodes.
 *
 * ```text
 *  0 u32 format version, 2
 *  4 parts, concatenated (`format/machine_snapshot.ts`)
 * ```
 *
 * A part is a small, self-contained section of the state. `lib/wire/commands/part_codec.ts` defines
 * its layout.
 *
 * Parts are small, so neither side holds a large encoded state in memory, and other work can run in
 * between. The store adds a checksum.
 *
 * @module
 */

import {
  type MachineLimits,
  type MachineRestorer,
  ShardMachine,
  type SnapshotPart,
} from "../../queue/mod.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { ForeignStateError } from "../../../storage/mod.ts";
import {
  concatBytes,
  decodePart,
  encodePart,
  partBytesAt,
  partHeadBytes,
  readU32,
  writeU32,
} from "../../../lib/wire/mod.ts";

const formatVersion = 2;
const formatBytes = 4;

/**
 * The maximum size of a part. Parts are usually kilobytes, rarely megabytes. The limit is far
 * higher, because a snapshot that was written but is rejected on reading would lose the state.
 */
const partBytesMax = 1 << 30;

/** The bytes are not a valid state, or are in an unknown format. */
export class MalformedStateError extends Error {
  override name = "MalformedStateError";
}

/**
 * Encodes a state in pieces: the format version, then one piece per part.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 * import { ShardMachine } from "../../queue/mod.ts";
 *
 * const machine = new ShardMachine({ shard: 0 });
 * const again = decodeMachine(0, encodeMachine(machine.capture().parts()));
 * assertEquals(again.stateHash(), machine.stateHash());
 * ```
 */
export function* encodeMachine(parts: Iterable<SnapshotPart>): Generator<Uint8Array> {
  const format = new Uint8Array(formatBytes);
  writeU32(format, 0, formatVersion);
  yield format;
  // Default settings are omitted only above feature level 0: state version 2 has them all.
  let omitsDefaults = false;
  for (const part of parts) {
    if (part.kind === "shard") omitsDefaults = (part.level ?? 0) > 0;
    yield encodePart(part, omitsDefaults);
  }
}

/** Rebuilds a state machine from bytes that arrive in pieces of any size. */
export class MachineDecoder {
  readonly #restorer: MachineRestorer;
  #hasFormat = false;
  /** The buffered bytes, and the offset of the next part. */
  #bytes: Uint8Array = new Uint8Array(0);
  #at = 0;

  constructor(shard: number, limits: Partial<MachineLimits> = {}, checksInvariants = true) {
    this.#restorer = ShardMachine.restorer({ shard, limits, checksInvariants });
  }

  /** Adds the next bytes, which must not change until all parts in them are restored. */
  push(piece: Uint8Array): void {
    const rest = this.#bytes.subarray(this.#at);
    this.#bytes = rest.length === 0 ? piece : concatBytes([rest, piece]);
    this.#at = 0;
  }

  /**
   * Restores the next part, which takes a millisecond or two. Returns `false` if more bytes are
   * needed.
   *
   * @throws {MalformedStateError} If the bytes are not a part.
   */
  step(): boolean {
    const bytes = this.#bytes;
    if (!this.#hasFormat && bytes.length - this.#at >= formatBytes) {
      if (readU32(bytes, this.#at) !== formatVersion) {
        throw new MalformedStateError("Cannot restore the state: unknown format version");
      }
      this.#hasFormat = true;
      this.#at += formatBytes;
    }
    if (!this.#hasFormat || bytes.length - this.#at < partHeadBytes) return false;
    const start = this.#at;
    const partBytes = partBytesAt(bytes, start);
    if (partBytes > partBytesMax) {
      throw new MalformedStateError(
        `Cannot restore the state: a part of ${partBytes} bytes is too large`,
      );
    }
    if (start + partBytes > bytes.length) return false;
    this.#at += partBytes;
    asMalformed(() => this.#restorer.take(decodePart(bytes.subarray(start, this.#at))));
    return true;
  }

  /**
   * Returns the state machine, once all parts are restored.
   *
   * @throws {MalformedStateError} If bytes are missing, or there are too many.
   */
  finish(): ShardMachine {
    if (this.#at < this.#bytes.length) {
      throw new MalformedStateError("Cannot restore the state: the data is truncated");
    }
    return asMalformed(() => this.#restorer.finish());
  }
}

/**
 * Decodes a complete state.
 *
 * @throws {MalformedStateError} If the bytes are not a state.
 */
export function decodeMachine(
  shard: number,
  pieces: Iterable<Uint8Array>,
  limits: Partial<MachineLimits> = {},
  checksInvariants = true,
): ShardMachine {
  const decoder = new MachineDecoder(shard, limits, checksInvariants);
  for (const piece of pieces) {
    decoder.push(piece);
    while (decoder.step());
  }
  return decoder.finish();
}

/**
 * Creates the initial state machine of a shard on disk.
 *
 * @param state The checksum-verified state from its snapshot; `undefined` if there is no snapshot.
 * @throws {ForeignStateError} If this version cannot read the state.
 */
export function openMachine(
  shard: number,
  state: Iterable<Uint8Array> | undefined,
  limits: Partial<MachineLimits> = {},
): ShardMachine {
  if (state === undefined) return new ShardMachine({ shard, limits });
  try {
    // A state that a bug has damaged must not keep the node from starting, or from a repair.
    return decodeMachine(shard, state, limits, false);
  } catch (error) {
    if (!(error instanceof MalformedStateError)) throw error;
    throw new ForeignStateError(shard, error);
  }
}

/** Encodes a state, and loads each piece again. Throws a `MalformedStateError` if that fails. */
export function* encodeLoadable(
  { shard, limits }: ShardMachine,
  parts: Iterable<SnapshotPart>,
): Generator<Uint8Array> {
  const decoder = new MachineDecoder(shard, limits, false);
  for (const piece of encodeMachine(parts)) {
    // The loaded state may share memory with its piece, which is not written yet.
    decoder.push(piece.slice());
    while (decoder.step());
    yield piece;
  }
  decoder.finish();
}

/** A warning if the shard's tables break an invariant. It does not check the partitions. */
export function invariantWarning(machine: ShardMachine): string | undefined {
  try {
    return void machine.checkInvariants(0);
  } catch (error) {
    return `A bug in FlowMQ has damaged the state of shard ${machine.shard} (${messageOf(error)})` +
      ". Its messages may be incomplete. Save them, and report the bug";
  }
}

/**
 * Runs code that parses untrusted bytes, and converts its errors to
 * {@linkcode MalformedStateError}.
 */
function asMalformed<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw new MalformedStateError(messageOf(error), { cause: error });
  }
}
