/**
 * This node as one of the list of nodes: it keeps the newest list in its directory, sees to it that the list says where
 * others reach it, and ends when it was removed.
 *
 * A node that starts at a new address has told those that it has connected with (`peer_places.ts`); the list tells all
 * others. If all nodes have moved while none was running, the list is of no use: then the node asks where `--join` says.
 *
 * @module
 */

import type { MemberList } from "../../queue/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import { RemovedNodeError } from "../../storage/files/errors.ts";
import type { DataDirectory } from "../../storage/mod.ts";
import { formatAddress, isReachableFrom } from "../../runtime/address.ts";
import type { Address, Clock } from "../../runtime/runtime.ts";
import { asError, messageOf } from "../../runtime/thrown.ts";
import type { ClusterIdentity } from "../cluster/cluster_identity.ts";
import type { ClusterClient } from "../cluster/internal_client.ts";
import type { Members } from "../cluster/members.ts";
import type { ClusterMember, NodeConfig } from "../common/config.ts";
import type { Logger } from "../common/logger.ts";

/** How long a node reaches none of the others before it asks elsewhere, in milliseconds. */
const ALONE_MS_MAX = 5_000;

/** Where others reach a node, with the port that it got if it was told none. */
export function ownPeerAddress({ nodeId, cluster }: NodeConfig, bound: Address): Address {
  const { hostname, port } = cluster.find(({ id }) => id === nodeId)!.peerAddress;
  return { hostname, port: port || bound.port };
}

/** The node, as far as this goes. */
interface MembershipHost {
  readonly nodeId: NodeId;
  /** Where others reach this node. */
  readonly address: Address;
  readonly members: Members;
  readonly directory: DataDirectory;
  readonly identity: Pick<ClusterIdentity, "firstShards">;
  readonly client: Pick<ClusterClient, "submit">;
  readonly clock: Clock;
  readonly log: Logger;
  /** Whether a node can be reached. */
  isConnected(node: NodeId): boolean;
  /** Asks for the list of nodes where `--join` says, if it does. */
  look(): Promise<MemberList | undefined>;
  /** The node is to end: as it was removed, or as the disk fails. */
  end(reason: Error): void;
}

/** See the module comment. */
export class OwnMembership {
  readonly #host: MembershipHost;
  #aloneSinceMs: number | undefined;
  /** The list is being written to the directory. */
  #noting: Promise<void> | undefined;
  #isClosed = false;
  /** The list is being changed, or asked for. */
  #isBusy = false;

  constructor(host: MembershipHost) {
    this.#host = host;
    host.members.watch(() => this.#changed());
  }

  /** The shards run from now on. `named` are the nodes that this one was started with. */
  begin(named: readonly Pick<ClusterMember, "id">[]): void {
    const { log, members } = this.#host;
    const strangers = named.filter(({ id }) =>
      members.list && !members.ids.includes(id) && !members.isGone(id)
    );
    if (strangers.length === 0) return;
    log.warn("--cluster brings no nodes into a cluster that has begun: flowmq cluster add does", {
      unknown: strangers.map(({ id }) => id).join(", "),
    });
  }

  /** The node's own cluster has removed it. */
  removed(): void {
    if (!this.#isClosed) this.#leave();
  }

  /** Writes nothing more to the directory, once this is done. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#noting;
  }

  /** Looks whether the list is right; called again and again. */
  check(): void {
    if (this.#isBusy) return;
    const work = this.#isLost
      ? this.#lookElsewhere()
      : this.#hasMoved
      ? this.#tellPlace()
      : undefined;
    if (work === undefined) return;
    this.#isBusy = true;
    void work.finally(() => this.#isBusy = false);
  }

  #changed(): void {
    const { nodeId, members } = this.#host;
    if (this.#isClosed) return;
    if (members.isGone(nodeId)) this.#leave();
    else this.#noting ??= this.#note();
  }

  /** Notes the newest list. While many shards follow a change, most of the lists in between are left out. */
  async #note(): Promise<void> {
    const { members, directory, identity, end } = this.#host;
    try {
      while (!this.#isClosed && directory.meta.members !== members.list) {
        await directory.setMembers(members.list!, identity.firstShards);
      }
    } catch (error) {
      end(asError(error));
    }
    this.#noting = undefined;
  }

  /** The cluster has let this node go: it ends, and does not start again from its directory. */
  #leave(): void {
    const { nodeId, directory, end } = this.#host;
    directory.setStanding("removed").then(
      () => end(new RemovedNodeError(directory.path, nodeId)),
      end,
    );
  }

  /** Whether the list has another address of this node, and the right one would be of use to the others. */
  get #hasMoved(): boolean {
    const { nodeId, address, members } = this.#host;
    if (members.list === undefined) return false;
    const listed = members.nodes.find(({ id }) => id === nodeId)?.peerAddress;
    if (listed === undefined || formatAddress(listed) === formatAddress(address)) return false;
    // Whoever is alone has nobody to tell, but may have company one day.
    const others = members.nodes.filter(({ id }) => id !== nodeId);
    return isReachableFrom(address, address) &&
      others.every((node) => isReachableFrom(address, node.peerAddress));
  }

  async #tellPlace(): Promise<void> {
    const { nodeId: node, address, client, log } = this.#host;
    const peerAddress = formatAddress(address);
    try {
      await client.submit(0, { kind: "moveNode", node, peerAddress });
      log.info("The cluster knows the new address of this node", { peerAddress });
    } catch (error) {
      log.debug("Could not tell the new address yet", { peerAddress, reason: messageOf(error) });
    }
  }

  /** Whether this node has reached none of the others for a while. */
  get #isLost(): boolean {
    const { members: { others }, clock, isConnected } = this.#host;
    if (others.length === 0 || others.some(isConnected)) {
      this.#aloneSinceMs = undefined;
      return false;
    }
    const nowMs = clock.monotonic();
    this.#aloneSinceMs ??= nowMs;
    return nowMs - this.#aloneSinceMs >= ALONE_MS_MAX;
  }

  async #lookElsewhere(): Promise<void> {
    const { look, members, log } = this.#host;
    this.#aloneSinceMs = undefined;
    try {
      const list = await look();
      // The list of another cluster, such as one recovered without this node, must not remove it.
      if (list !== undefined && list.uid !== (members.list ?? list).uid) {
        throw new Error("--join names a node of another cluster");
      }
      members.find(list);
    } catch (error) {
      log.warn("Cannot ask where the other nodes are", { reason: messageOf(error) });
    }
  }
}
