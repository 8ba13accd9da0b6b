/**
 * The copies of the served client that a program has loaded. Each URL is a separate module with its
 * own classes, so the served test broker uses this list to reject a second copy.
 *
 * Modules of different versions share the list, so its key and its shape must not change.
 *
 * @module
 */

/** The URL and the version of one loaded client module. */
export interface ClientCopy {
  readonly url: string;
  readonly version: string;
}

interface ClientCopies {
  /** Keyed by each copy's `connect()`. */
  readonly loaded: Map<unknown, ClientCopy>;
  /** Called after a copy has added itself. If it throws, the import of that copy fails. */
  onLoad?: () => void;
}

const shared = globalThis as unknown as Record<symbol, ClientCopies | undefined>;

/** The list of this JavaScript realm. */
export const clientCopies: ClientCopies = shared[Symbol.for("flowmq.clientCopies")] ??= {
  loaded: new Map(),
};
