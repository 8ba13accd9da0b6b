/**
 * Ties a connection to the sessions that hold its consumers, unacked messages and exclusive queues.
 *
 * A native client replaces a lost session and continues. AMQP clients declare and consume again
 * only after a reconnect, so their connection must end. Sessions of publishers are not watched:
 * they are revived with their sequence numbers, and hold nothing else.
 *
 * @module
 */

import type { RunningNode } from "../../../broker/mod.ts";
import { type ClientCore, isForbidden } from "../../../../client/internal.ts";
import { AmqpError } from "../codec/mod.ts";
import type { Login } from "./login.ts";

export class SessionGuard {
  readonly #core: ClientCore;
  readonly #login: Login;
  /** Sessions that still exist, although the client may no longer attach them. */
  readonly #denied: { readonly shard: number; readonly id: number }[] = [];

  constructor(core: ClientCore, login: Login, fail: (error: AmqpError) => void) {
    this.#core = core;
    this.#login = login;
    core.sessions.onLost = ({ shard, id, memberCount }, error) => {
      if (isForbidden(error)) {
        this.#denied.push({ shard, id });
        // The leader may know of the revocation before this node does.
        fail(login.revocation());
      } else if (memberCount > 0) {
        const reason = `the session expired while this node could not reach shard ${shard}: ` +
          "reconnect, and declare exclusive queues and consumers again";
        fail(new AmqpError("CONNECTION_FORCED", reason));
      }
    };
  }

  /** If the token is no longer valid, has the node close the sessions. On failure, they expire. */
  async closeIfRevoked(node: RunningNode): Promise<void> {
    if (this.#denied.length === 0 && this.#login.check() === undefined) return;
    const sessions = [...this.#denied, ...this.#core.sessions.watched()];
    await Promise.allSettled(sessions.map(({ shard, id }) => node.closeSession(shard, id)));
  }
}
