/**
 * The client state of a shard's leader: the connection of each session, and the deliveries to send
 * at the end of a turn.
 *
 * @module
 */

import type { Effects, RevokedLogins } from "../../queue/mod.ts";
import { encodePush } from "../../../lib/wire/mod.ts";
import { type Attachment, type ClientLink, SessionBindings } from "../cluster/client_link.ts";
import { READ_SLICE_MS } from "../common/message_reader.ts";
import { TimeShares } from "../common/slices.ts";
import { DeliverySender } from "../clients/delivery_sender.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { LastUses } from "../clients/last_uses.ts";
import { LivenessProbes } from "../clients/liveness_probes.ts";
import { LongPolls } from "../clients/long_polls.ts";
import { MovedPartitions } from "../clients/moved_partitions.ts";
import { SilentConsumers } from "../clients/silent_consumers.ts";
import type { Shard } from "./shard.ts";
import { JobNotices } from "../clients/job_notices.ts";
import { JobWaiters } from "../clients/job_waiters.ts";
import type { ConsumerRef } from "../../queue/messages/effects.ts";

export class ShardClients {
  readonly bindings = new SessionBindings();
  readonly deliveries: DeliverySender;
  /** By token: the time that receives spend on the disk. Deliveries have their own. */
  readonly receiveTimes: TimeShares<string | undefined>;
  /** Long polls: clients that wait for messages without a consumer. */
  readonly longPolls: LongPolls;
  readonly jobWaiters: JobWaiters;
  readonly jobNotices: JobNotices;
  /** When each partition was last consumed from, for queues that are deleted when unused. */
  readonly uses: LastUses;
  /** Serves requests for partitions that have moved to another shard. */
  readonly moved: MovedPartitions;
  readonly probes: LivenessProbes;
  readonly silent: SilentConsumers;
  readonly #shard: Shard;
  /** Sessions of disconnected clients whose detach proposal was rejected. */
  #toDetach: Attachment[] = [];

  constructor(shard: Shard, host: ShardHost, waitsMax?: number) {
    this.#shard = shard;
    this.moved = new MovedPartitions(shard, this.bindings, host);
    this.probes = new LivenessProbes(shard.id, this.bindings, host.clock);
    this.silent = new SilentConsumers(shard, this.bindings, this.probes);
    this.deliveries = new DeliverySender(shard, this.bindings, host.clock, this.silent);
    this.receiveTimes = new TimeShares(host.clock, READ_SLICE_MS);
    this.longPolls = new LongPolls(shard, host.clock, this.bindings, waitsMax);
    this.jobWaiters = new JobWaiters(host.clock, waitsMax);
    this.jobNotices = new JobNotices(shard, this.bindings);
    this.uses = new LastUses(shard, this.longPolls);
  }

  /** Executes the effects of one command. Its deliveries are sent at the end of the turn. */
  execute(effects: Effects): void {
    if (effects.loginsEnded.length > 0) this.checkLogins(effects.loginsEnded);
    for (const consumer of effects.jobSettingsChanged) this.jobNotices.sendSettings(consumer);
    for (const consumer of effects.leaseChanged) {
      this.deliveries.leaseNotices.sendDuration(this.bindings.link(consumer.sessionId), consumer);
    }
    if (effects.jobsEnded.length > 0) this.jobWaiters.notify(effects.jobsEnded);
    this.jobNotices.delivering(effects.deliveries);
    if (effects.deliveries.count > 0) this.deliveries.add(effects.deliveries);
    if (effects.available.length > 0) this.longPolls.notify(effects.available);
    for (const { sessionId, consumerId, partitionId } of effects.drained) {
      this.deliveries.drained(sessionId, consumerId, partitionId);
    }
    for (const consumer of effects.unresponsive) this.probes.add(consumer);
    for (const { offset, ...consumer } of effects.canceled) {
      this.deliveries.canceled(consumer, offset);
    }
    for (const { sessionId } of effects.sessionsMoved) {
      // A partition of this session has moved. The session stays valid: the notice makes its client
      // reattach it with all of its consumers.
      this.#notifyEnded(this.bindings.link(sessionId), sessionId, "partitionMoved");
    }
    for (const { sessionId, consumerId, partitionId } of effects.consumersEnded) {
      const reason = "queueDeleted";
      const ended = { kind: "consumerEnded", consumerId, partitionId, reason } as const;
      this.bindings.link(sessionId)?.send(encodePush(ended, this.#shard.id));
    }
    for (const consumer of effects.queuesGrown) this.notifyIfGrown(consumer, 0);
    for (const { sessionId } of effects.sessionsEnded) {
      const link = this.bindings.link(sessionId);
      this.bindings.release(sessionId);
      this.#notifyEnded(link, sessionId, "timedOut");
    }
  }

  /**
   * Closes the links of clients whose token is no longer valid or whose permissions were reduced,
   * so that nothing more is delivered to them.
   */
  checkLogins(ended: readonly RevokedLogins[] = []): void {
    const { authorizer: permits, machine } = this.#shard;
    if (machine.access.isOpen) return;
    permits.clearCache();
    for (const link of this.bindings.links()) {
      if (permits.isUnrestricted(link)) continue;
      const user = permits.userOf(link);
      if (user === undefined || ended.some((one) => one.user === user)) link.close();
    }
  }

  /**
   * Sends `queueGrown` to a consumer whose client knows of fewer partitions than the queue now has.
   */
  notifyIfGrown(consumer: ConsumerRef, known: number | undefined): void {
    const { sessionId, consumerId, partitionId } = consumer;
    const partition = this.#shard.machine.partition(partitionId);
    const partitionCount = partition?.identity.settings.partitions;
    if (known === undefined || partitionCount === undefined || known >= partitionCount) return;
    const grown = { kind: "queueGrown", consumerId, partitionId, partitionCount } as const;
    this.bindings.link(sessionId)?.send(encodePush(grown, this.#shard.id));
  }

  /**
   * Resends the leased deliveries, and the cancellations, that a reattached consumer has not
   * received.
   *
   * @param held The deliveries that the consumer reports having.
   */
  deliverMissing(
    consumer: ConsumerRef,
    held: Iterable<readonly [offset: number, deliveryCount: number]>,
  ): void {
    const { sessionId, consumerId, partitionId } = consumer;
    const known = [...held];
    // The attach itself may have leased messages. Those are sent as effects of the same command.
    const { deliveries } = this.#shard.machine.effects;
    for (let i = 0; i < deliveries.count; i++) {
      if (
        deliveries.sessionId[i] === sessionId && deliveries.consumerId[i] === consumerId &&
        deliveries.partitionId[i] === partitionId
      ) known.push([deliveries.offset[i]!, deliveries.deliveryCount[i]!]);
    }
    const partition = this.#shard.machine.partition(partitionId);
    for (const [offset] of known) {
      if (partition?.isCanceled(offset)) this.deliveries.canceled(consumer, offset);
    }
    for (const lease of partition?.leases(sessionId, consumerId, known) ?? []) {
      this.jobNotices.sendReleases(consumer, lease.offset, lease.deliveryCount);
      this.deliveries.addOne(sessionId, consumerId, partitionId, lease);
    }
  }

  /** Notifies clients that they must find the new leader. */
  leadershipLost(): void {
    this.#shard.authorizer.clearCache();
    this.moved.leadershipLost();
    this.deliveries.clear();
    this.probes.clear();
    this.longPolls.leadershipLost();
    this.jobWaiters.leadershipLost();
    this.#toDetach = [];
    for (const [sessionId, link] of this.bindings.clear()) {
      this.#notifyEnded(link, sessionId, "leaderChanged");
    }
  }

  /**
   * Binds an attached session to a link. Any previous link is notified, so that its client can
   * reattach if it is still alive.
   */
  bind(sessionId: number, link: ClientLink, attachIndex: number): void {
    this.deliveries.forget(sessionId);
    this.moved.attached(sessionId, link);
    // The client may have disconnected while its request was in flight.
    const previous = link.closed
      ? this.bindings.link(sessionId)
      : this.bindings.bind(sessionId, link, attachIndex);
    if (link.closed) this.#detach({ sessionId, attachIndex });
    this.#notifyEnded(previous, sessionId, "attachedElsewhere");
  }

  #notifyEnded(link: ClientLink | undefined, sessionId: number, reason: string): void {
    link?.send(encodePush({ kind: "sessionEnded", sessionId, reason }, this.#shard.id));
  }

  /** Starts the session timeouts of a disconnected client. */
  linkClosed(link: ClientLink): void {
    this.moved.linkClosed(link);
    this.longPolls.linkClosed(link);
    this.jobWaiters.linkClosed(link);
    for (const attachment of this.bindings.releaseLink(link)) this.#detach(attachment);
  }

  /** Retries the detach proposals that were rejected. */
  retryDetaches(): void {
    for (const attachment of this.#toDetach.splice(0)) this.#detach(attachment);
  }

  /** Starts the timeout of a session, unless it has been reattached. */
  #detach(attachment: Attachment): void {
    this.#shard.proposeCommand({ kind: "detachSession", ...attachment }, ({ kind }) => {
      // A leader rejects proposals during a leadership transfer, and stays leader if the transfer
      // fails. It also does on a full disk. A new leader starts with all sessions detached.
      if (kind !== "applied" && this.#shard.leading) this.#toDetach.push(attachment);
    });
  }
}
