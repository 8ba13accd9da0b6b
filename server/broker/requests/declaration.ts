/**
 * The declaration of a request in the broker: who may make it, and how it is served. Its number,
 * fields and reply are in its row in `lib/wire/messages/`, which the client
 * shares. That row decides which members the compiler requires here.
 *
 * @module
 */

import type {
  ClientRequest,
  Frame,
  messageDeclarations,
  RequestOf,
} from "../../../lib/wire/mod.ts";
import type { ShardMachine } from "../../queue/mod.ts";
import type { Permission } from "../clients/permissions.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { Shard } from "../shard/shard.ts";
import type { ServingHost, ShardCall } from "./shard_call.ts";

type Kind = ClientRequest["kind"];

/** Requests about the node itself. `server/broker/node/node_requests.ts` has a `case` for each. */
export type NodeKind =
  | "hello"
  | "ping"
  | "whoAmI"
  | "metadata"
  | "nodeStatus"
  | "listConnections"
  | "closeConnection";

/** Requests with a binary payload, which goes into the log unchanged, as the command. */
export type PackedKind = Extract<ClientRequest, { command: Uint8Array }>["kind"];

/** Every member that a declaration can have. {@linkcode Declaration} selects the required ones. */
export interface Members<Request = ClientRequest> {
  readonly permission: Permission<Request>;
  /** For a write: whether it is an administrative action, which the audit log records. */
  readonly isAudited: boolean;
  /** For a read of one partition: it is served in a quarantine too, which rejects all others. */
  readonly readsQuarantined?: true;
  /**
   * The catalog names of the queues and topics that it would edit, move, replace or delete. It is
   * rejected if one of them is quarantined, in any shard.
   */
  changes?(request: Request, machine: ShardMachine): readonly string[];
  /** A check that precedes `serve`. Returns whether it rejected the request. */
  precheck?(call: ShardCall, request: Request): boolean;
  /** Runs on the shard's leader. */
  serve(call: ShardCall, request: Request): void;
  /** Runs on the leader without a `ShardCall`, which would be an allocation on the hot path. */
  serveFrame(link: ClientLink, frame: Frame, shard: Shard, host: ServingHost): void;
  /** Runs on the replica of the node that receives the request. */
  serveReplica(link: ClientLink, frame: Frame, shard: Shard, request: Request): void;
  readonly servedBy: "node";
}

type WireRows = typeof messageDeclarations.requests;
type Note<K extends Kind> = K extends keyof WireRows
  ? WireRows[K] extends readonly [unknown, unknown, unknown, ...infer Notes] ? Notes[number] : never
  : never;
type With<K extends Kind, Name extends keyof Members> = Pick<Members<RequestOf<K>>, Name>;

type OnLeader<K extends Kind> = With<K, "precheck" | "serve" | "readsQuarantined" | "changes">;

export type Declaration<K extends Kind> =
  & With<K, "permission">
  & ("reads" extends Note<K> ? unknown : With<K, "isAudited">)
  & (K extends NodeKind ? With<K, "servedBy">
    : K extends PackedKind ? With<K, "serveFrame">
    : OnLeader<K> | With<K, "serveReplica">);

export type Declarations<Kinds extends Kind> = { readonly [K in Kinds]: Declaration<K> };
