/**
 * The interface of a node for the process that runs it, and for its HTTP and AMQP ports.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { AcceptedStream, Address } from "../../../lib/runtime/runtime.ts";
import type { NodeStatus } from "../../../lib/wire/mod.ts";
import type { ClientLogins, Logins } from "../connections/logins.ts";
import type { PortConnection, PortMeasures, Protocol } from "../listeners/port.ts";
import type { BufferPool } from "../listeners/buffer_pool.ts";
import type { OpenPort, PortOptions } from "../listeners/ports.ts";
import type { MeasureRequest } from "../shard/shard_measures.ts";
import type { ThreadMeasures } from "../threads/node_thread.ts";

/** A node that has been started. */
export interface RunningNode {
  readonly nodeId: NodeId;
  /** The FlowMQ version. */
  readonly version: string;
  readonly clusterId: string;
  /** The cluster's shard count, as known to this node. */
  readonly shardCount: number;
  /** The client address, with the bound port. */
  readonly clientAddress: Address;
  /** The peer address, with the bound port. */
  readonly peerAddress: Address;
  /** Whether authentication is off, as known to this node. */
  readonly isOpen: boolean;
  /** The buffers that the ports of the first thread share. */
  readonly buffers: BufferPool;
  /** Authenticates the clients of every port. */
  readonly logins:
    & ClientLogins
    & Pick<Logins, "authenticate" | "findKey" | "passwordPermissions" | "rejectSignature">;
  /**
   * Resolves with the reason after a fatal error: a disk failure or a violated invariant. Nothing
   * is acknowledged after that; the process should exit.
   */
  readonly failed: Promise<Error>;
  /** The client address that a node has announced. */
  clientAddressOf(node: NodeId): string | undefined;
  /** The status that `flowmq cluster status` shows. */
  status(): NodeStatus;
  /**
   * Measures the shards of all threads. During startup or shutdown, the result may be incomplete or
   * never arrive.
   */
  measure(request: MeasureRequest): Promise<readonly ThreadMeasures[]>;
  /**
   * Opens a port for another protocol, with the TLS settings of the client port and within the
   * node's connection limits.
   *
   * @throws {ListenError} If the address cannot be bound.
   */
  listen(name: string, address: Address, protocol: Protocol, options?: PortOptions): OpenPort;
  /** The connections of the ports of the first thread. */
  measurePorts(): readonly PortMeasures[];
  /**
   * Serves the client protocol over a stream. Resolves when the connection ends.
   *
   * @param via The connection that carries the stream; none for a client within this process.
   * @param buffers The pool of that connection's port.
   */
  serveClient(stream: AcceptedStream, via?: PortConnection, buffers?: BufferPool): Promise<unknown>;
  /**
   * Closes a session for a client within this process, which cannot do so once its token is
   * invalid. No permission is checked, so the id must never come from the network.
   */
  closeSession(shardId: number, sessionId: number): Promise<void>;
  /** Records this node's HTTP port and announces it to its peers. */
  announceHttpPort(port: number): void;
  /** Resolves when requests can be served without delay: see `readiness.ts`. */
  whenServing(): Promise<void>;
  /** Transfers leadership, closes all connections, and closes the data directory. */
  stop(): Promise<void>;
}
