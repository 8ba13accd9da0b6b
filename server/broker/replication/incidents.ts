/**
 * The signs of data loss that a replica has seen. They are stored beside its log, and reported in
 * its status.
 *
 * An incident about another replica lasts until one of the two is replaced or removed, which is
 * also its repair. A client's claim cannot be verified or repaired, so it expires.
 *
 * @module
 */

import { members } from "../../../raft/mod.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { CorruptFileError } from "../../../storage/mod.ts";
import type { ReplicaIncident } from "../../../lib/wire/mod.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { LogFields } from "../common/logger.ts";
import { nodeOf, type ReplicaId } from "../common/replica_id.ts";
import type { RunningShard } from "../common/running_shard.ts";

const CLAIM_MS = 86_400_000;

export const INCIDENT_LOG_MESSAGES = {
  lostEntries: "Another node has committed entries that the cluster has lost",
  stateDiffers: "The state of another replica differs from this one",
  clientClaim: "A client reports that the cluster has lost a confirmed entry",
} as const;

interface Incident {
  readonly kind: keyof typeof INCIDENT_LOG_MESSAGES;
  readonly replica: ReplicaId;
  readonly index: number;
  readonly atMs: number;
}

export class Incidents {
  readonly #shard: RunningShard;
  readonly #host: ShardHost;
  #recorded: readonly Incident[] = [];

  constructor(shard: RunningShard, host: ShardHost) {
    this.#shard = shard;
    this.#host = host;
    try {
      this.#recorded = shard.store.incidents.read() as Incident[];
    } catch (error) {
      if (!(error instanceof CorruptFileError)) throw error;
      host.log.warn("Ignoring a corrupt list of incidents", { reason: error.message });
    }
  }

  /** The incidents that are not resolved. */
  list(): ReplicaIncident[] {
    return this.#open.map(({ replica, ...rest }) => ({ ...rest, nodeId: nodeOf(replica) }));
  }

  /** Keeps one incident per kind and replica, so repeated reports cost no write and no log line. */
  record(kind: Incident["kind"], replica: ReplicaId, index: number, fields?: LogFields): void {
    const { id: shard, store, isClosed } = this.#shard;
    const { clock, log } = this.#host;
    const isKnown = this.#open.some((one) => one.kind === kind && one.replica === replica);
    const incident = { kind, replica, index, atMs: Math.max(0, Math.round(clock.now())) };
    if (isClosed || isKnown || !this.#isOpen(incident)) return;
    log[kind === "clientClaim" ? "warn" : "error"](INCIDENT_LOG_MESSAGES[kind], {
      shard,
      ...(kind !== "clientClaim" && { peer: nodeOf(replica) }),
      index,
      ...fields,
    });
    this.#recorded = [...this.#open, incident];
    store.incidents.write(this.#recorded).catch((error) => {
      log.warn("Failed to store an incident", { shard, error: messageOf(error) });
    });
  }

  get #open(): Incident[] {
    return this.#recorded.filter((incident) => this.#isOpen(incident));
  }

  #isOpen({ kind, replica, atMs }: Incident): boolean {
    if (kind === "clientClaim") return Math.abs(this.#host.clock.now() - atMs) < CLAIM_MS;
    return members(this.#shard.configuration).includes(replica);
  }
}
