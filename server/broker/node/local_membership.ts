/**
 * Maintains this node's membership: persists the newest member list, keeps its own address in the
 * list current, and stops the node when it is removed.
 *
 * A node that starts at a new address announces it to the peers that it connects to
 * (`peer_addresses.ts`); the rest learn it from the list. If all nodes moved while none was
 * running, the list is useless, and the node queries the `--join` addresses.
 *
 * @module
 */

import type { MemberList } from "../../queue/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import { RemovedNodeError } from "../../../storage/files/errors.ts";
import type { DataDirectory } from "../../../storage/mod.ts";
import { formatAddress, isReachableFrom } from "../../../lib/runtime/address.ts";
import type { Address, Clock } from "../../../lib/runtime/runtime.ts";
import { asError, messageOf } from "../../../lib/runtime/thrown.ts";
import type { ClusterIdentity } from "../cluster/cluster_identity.ts";
import type { ClusterClient } from "../cluster/internal_client.ts";
import type { Members } from "../cluster/members.ts";
import type { ClusterMember, NodeConfig } from "../common/config.ts";
import type { Logger } from "../common/logger.ts";

/** How long a node may reach no peer before it queries the `--join` addresses. */
const ALONE_MS_MAX = 5_000;

/** The node's advertised peer address, with the bound port if none was configured. */
export function ownPeerAddress({ nodeId, cluster }: NodeConfig, bound: Address): Address {
  const { hostname, port } = cluster.find(({ id }) => id === nodeId)!.peerAddress;
  return { hostname, port: port || bound.port };
}

interface MembershipHost {
  readonly nodeId: NodeId;
  /** The advertised peer address. */
  readonly address: Address;
  readonly members: Members;
  readonly directory: DataDirectory;
  readonly identity: Pick<ClusterIdentity, "firstShards">;
  readonly client: Pick<ClusterClient, "submit">;
  readonly clock: Clock;
  readonly log: Logger;
  isConnected(node: NodeId): boolean;
  /** Fetches the member list from the `--join` addresses, if there are any. */
  fetchMembers(): Promise<MemberList | undefined>;
  /** Stops the node after its removal or a disk failure. */
  end(reason: Error): void;
}

export class LocalMembership {
  readonly #host: MembershipHost;
  #aloneSinceMs: number | undefined;
  /** The pending write of the list to the directory. */
  #persisting: Promise<void> | undefined;
  #isClosed = false;
  /** Set while the list is being changed or fetched. */
  #isBusy = false;

  constructor(host: MembershipHost) {
    this.#host = host;
    host.members.watch(() => this.#changed());
  }

  /** Call when the shards start. `named` are the nodes in `--cluster`. */
  begin(named: readonly Pick<ClusterMember, "id">[]): void {
    const { log, members } = this.#host;
    const unknownNodes = named.filter(({ id }) =>
      members.list && !members.ids.includes(id) && !members.isRemoved(id)
    );
    if (unknownNodes.length === 0) return;
    log.warn("--cluster does not add nodes to an existing cluster: use flowmq cluster add", {
      unknown: unknownNodes.map(({ id }) => id).join(", "),
    });
  }

  /** Stops the node, because its own cluster has removed it. */
  removed(): void {
    if (!this.#isClosed) this.#leave();
  }

  /** Stops writing to the directory, and waits for the pending write. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#persisting;
  }

  /**
   * Fetches the member list if no peer is reachable, or updates this node's address in it. Call
   * periodically.
   */
  check(): void {
    if (this.#isBusy) return;
    const work = this.#isIsolated
      ? this.#refreshMembers()
      : this.#hasMoved
      ? this.#publishAddress()
      : undefined;
    if (work === undefined) return;
    this.#isBusy = true;
    void work.finally(() => this.#isBusy = false);
  }

  #changed(): void {
    const { nodeId, members } = this.#host;
    if (this.#isClosed) return;
    if (members.isRemoved(nodeId)) this.#leave();
    else this.#persisting ??= this.#persist();
  }

  /**
   * Persists the newest list. Intermediate lists are skipped when changes come in quick succession.
   */
  async #persist(): Promise<void> {
    const { members, directory, identity, end } = this.#host;
    try {
      while (!this.#isClosed && directory.meta.members !== members.list) {
        await directory.setMembers(members.list!, identity.firstShards);
      }
    } catch (error) {
      end(asError(error));
    }
    this.#persisting = undefined;
  }

  /**
   * Marks the directory as removed, so that the node cannot restart from it, and stops the node.
   */
  #leave(): void {
    const { nodeId, directory, end } = this.#host;
    directory.setLifecycleState("removed").then(
      () => end(new RemovedNodeError(directory.path, nodeId)),
      end,
    );
  }

  /** Whether the listed address of this node is outdated, and peers could reach the new one. */
  get #hasMoved(): boolean {
    const { nodeId, address, members } = this.#host;
    if (members.list === undefined) return false;
    const listed = members.nodes.find(({ id }) => id === nodeId)?.peerAddress;
    if (listed === undefined || formatAddress(listed) === formatAddress(address)) return false;
    // A single node updates its address too, because peers may join later.
    const others = members.nodes.filter(({ id }) => id !== nodeId);
    return isReachableFrom(address, address) &&
      others.every((node) => isReachableFrom(address, node.peerAddress));
  }

  async #publishAddress(): Promise<void> {
    const { nodeId: node, address, client, log } = this.#host;
    const peerAddress = formatAddress(address);
    try {
      await client.submit(0, { kind: "moveNode", node, peerAddress });
      log.info("Updated this node's address in the member list", { peerAddress });
    } catch (error) {
      log.debug("Failed to update this node's address; retrying", {
        peerAddress,
        reason: messageOf(error),
      });
    }
  }

  /** Whether this node has reached no peer for `ALONE_MS_MAX`. */
  get #isIsolated(): boolean {
    const { members: { others }, clock, isConnected } = this.#host;
    if (others.length === 0 || others.some(isConnected)) {
      this.#aloneSinceMs = undefined;
      return false;
    }
    const nowMs = clock.monotonic();
    this.#aloneSinceMs ??= nowMs;
    return nowMs - this.#aloneSinceMs >= ALONE_MS_MAX;
  }

  async #refreshMembers(): Promise<void> {
    const { fetchMembers: look, members, log } = this.#host;
    this.#aloneSinceMs = undefined;
    try {
      const list = await look();
      // The list of another cluster, such as one recovered without this node, must not remove it.
      if (list !== undefined && list.uid !== (members.list ?? list).uid) {
        throw new Error("--join points to a node of another cluster");
      }
      members.adoptUnlessOlder(list);
    } catch (error) {
      log.warn("Failed to fetch the member list", { reason: messageOf(error) });
    }
  }
}
