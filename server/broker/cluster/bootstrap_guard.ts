/**
 * Stops a single-node cluster that was bootstrapped by mistake: a member lost its disk and was
 * restarted without `--cluster` or `--join`.
 *
 * A plain first start does not wait for callers, so the mistake shows only when the other members
 * redial.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import type { DataDirectory } from "../../../storage/mod.ts";
import type { NodeConfig } from "../common/config.ts";

/**
 * How long after the bootstrap a connection from another cluster stops the node, in milliseconds.
 * A node that has run for longer is never stopped this way.
 */
const GUARD_MS = 60_000;

/** The directory holds a single-node cluster, at the address of a member of another cluster. */
export class SecondClusterError extends Error {
  override readonly name = "SecondClusterError";

  constructor(path: string, address: string, caller?: string) {
    super(
      `${path} was empty and bootstrapped a second cluster, but ${address} belongs to a member ` +
        `of an existing one${caller === undefined ? "" : ` (${caller} dialed it)`}. ` +
        `Messages that it confirmed are stored only in ${path}, so export them first: ` +
        `run flowmq serve --data ${path} --listen 127.0.0.1:7500 --peer 127.0.0.1:7502, ` +
        "and flowmq export QUEUE FILE -s 127.0.0.1:7500. Then move the directory aside, " +
        "start the node with its original --cluster or with --join, and run flowmq import",
    );
  }
}

/** Watches a node that starts alone with an empty directory. */
export class BootstrapGuard {
  readonly #directory: DataDirectory;
  readonly #clock: Pick<Clock, "monotonic">;
  readonly #address: string;
  readonly #endsAtMs: number;

  /**
   * @throws {SecondClusterError} If this guard stopped an earlier start at the same address, so
   *   that an automatic restart cannot resume the second cluster.
   */
  constructor(
    { cluster, peerListen }: Pick<NodeConfig, "cluster" | "peerListen">,
    directory: DataDirectory,
    clock: Pick<Clock, "monotonic">,
  ) {
    const { standing, contestedAddress } = directory.meta;
    this.#directory = directory;
    this.#clock = clock;
    this.#address = formatAddress(peerListen);
    if (contestedAddress === this.#address) {
      throw new SecondClusterError(directory.path, this.#address);
    }
    const isGuarded = standing === "blank" && cluster.length === 1 && peerListen.port !== 0;
    this.#endsAtMs = isGuarded ? clock.monotonic() + GUARD_MS : -Infinity;
  }

  /**
   * Whether a connection from another cluster must stop the node: it has just bootstrapped, and is
   * still the only member.
   */
  get isArmed(): boolean {
    const { founders = {}, members } = this.#directory.meta;
    return this.#clock.monotonic() < this.#endsAtMs && Object.keys(founders).length <= 1 &&
      (members?.nodes.length ?? 1) === 1;
  }

  /** Records the conflict, and returns the error to stop with. */
  async trip(peer: NodeId, peerAddress: string): Promise<SecondClusterError> {
    // If the write fails, the node still has to stop.
    await this.#directory.setOrigin({ contestedAddress: this.#address }).catch(() => {});
    const caller = `node ${peer} at ${peerAddress}`;
    return new SecondClusterError(this.#directory.path, this.#address, caller);
  }
}
