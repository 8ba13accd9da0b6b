/**
 * Keeps consumers informed of what they need to run jobs: whether to send results, and how
 * often a job has failed. A notice precedes the deliveries that it is about.
 *
 * @module
 */

import {
  areSameJobSettings,
  type Effects,
  type JobSettings,
  jobSettingsOf,
} from "../../queue/mod.ts";
import { encodePush } from "../../../lib/wire/mod.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import type { SessionBindings } from "../cluster/client_link.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { ConsumerRef } from "../../queue/messages/effects.ts";

/**
 * A deployed client dead-letters a job whose return value exceeds `resultBytesMax`. Its program may
 * never have asked for the records of a new queue, so it gets this limit, which an ack can carry.
 */
const ACKED_BYTES_MAX = 8 << 20;

export class JobNotices {
  readonly #shard: RunningShard;
  readonly #bindings: SessionBindings;

  constructor(shard: RunningShard, bindings: SessionBindings) {
    this.#shard = shard;
    this.#bindings = bindings;
  }

  /** Sends a consumer its queue's settings, unless they are the `known` ones. */
  sendSettings(consumer: ConsumerRef, known?: JobSettings): void {
    const settings = this.#settingsOf(consumer.partitionId);
    if (settings === undefined || known && areSameJobSettings(settings, known)) return;
    this.#send(consumer, settings, []);
  }

  /** Calls {@linkcode sendReleases} for each redelivery. */
  delivering(to: Effects["deliveries"]): void {
    const { count, deliveryCount } = to;
    for (let i = 0; i < count; i++) {
      if (deliveryCount[i] === 1) continue;
      const [sessionId, consumerId] = [to.sessionId[i]!, to.consumerId[i]!];
      const consumer = { sessionId, consumerId, partitionId: to.partitionId[i]! };
      this.sendReleases(consumer, to.offset[i]!, deliveryCount[i]!);
    }
  }

  /** Corrects a delivery count that includes releases, which are not failures. */
  sendReleases(consumer: ConsumerRef, offset: number, deliveryCount: number): void {
    if (deliveryCount === 1) return;
    const releases = this.#shard.machine.partition(consumer.partitionId)?.releasesOf(offset) ?? 0;
    if (releases === 0) return;
    this.#send(consumer, this.#settingsOf(consumer.partitionId)!, [[offset, releases]]);
  }

  #settingsOf(partitionId: number): JobSettings | undefined {
    const identity = this.#shard.machine.identity(partitionId);
    if (identity === undefined) return undefined;
    const settings = jobSettingsOf(identity.queueName, identity.settings);
    const areOptional = settings.resultBytesMax > 0 && identity.settings.maxResults > 0;
    if (!areOptional || !hasFeature(this.#shard.machine.level, "omittedResults")) return settings;
    return {
      ...settings,
      resultBytesMax: ACKED_BYTES_MAX,
      storedBytesMax: settings.resultBytesMax,
    };
  }

  #send(
    { sessionId, consumerId, partitionId }: ConsumerRef,
    settings: JobSettings,
    releases: readonly (readonly [number, number])[],
  ): void {
    const notice = { kind: "jobNotice", consumerId, partitionId, settings, releases } as const;
    this.#bindings.link(sessionId)?.send(encodePush(notice, this.#shard.id));
  }
}
