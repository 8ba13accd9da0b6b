/**
 * Ends the consumers of clients before 0.5.0 at a message that is too large for their frames.
 *
 * The only error that such a client passes on to a running consumer is that of an attach. So the
 * leader detaches the consumer, makes the client reattach its session, and rejects that consumer. Its
 * messages are released without a failed attempt, and other consumers get them.
 *
 * @module
 */

import type { ConsumerRef } from "../../queue/messages/effects.ts";
import { encodeCommand, encodePush } from "../../../lib/wire/mod.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { RunningShard } from "../common/running_shard.ts";

/** The most errors that wait for one client. A consumer whose error is lost gets a new one. */
const ERRORS_MAX = 1_024;

function keyOf({ sessionId, consumerId, partitionId }: ConsumerRef): string {
  return `${sessionId}/${consumerId}/${partitionId}`;
}

export class OutdatedConsumers {
  readonly #shard: RunningShard;
  readonly #errors = new WeakMap<ClientLink, Map<string, string>>();

  constructor(shard: RunningShard) {
    this.#shard = shard;
  }

  end(link: ClientLink, consumer: ConsumerRef, message: string): void {
    const { sessionId, consumerId, partitionId } = consumer;
    let errors = this.#errors.get(link);
    if (errors === undefined || errors.size >= ERRORS_MAX) {
      this.#errors.set(link, errors = new Map());
    }
    errors.set(keyOf(consumer), message);
    const command = encodeCommand({ kind: "detachConsumer", sessionId, consumerId, partitionId });
    this.#shard.propose(command, () => {
      const notice = { kind: "sessionEnded", sessionId, reason: "messageTooLarge" } as const;
      link.send(encodePush(notice, this.#shard.id));
    });
  }

  /** The error for a consumer's attach, if it was ended. */
  takeError(link: ClientLink, consumer: ConsumerRef): string | undefined {
    const errors = this.#errors.get(link);
    const message = errors?.get(keyOf(consumer));
    errors?.delete(keyOf(consumer));
    return message;
  }
}
