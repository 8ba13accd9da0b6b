/**
 * Checks that a temporary queue ends with its owner's session: in the same entry, and no earlier
 * unless it is deleted or has `autoDelete`.
 *
 * @module
 */

import type { Command, QueueInfo, Reply } from "../../../server/queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import type { SessionModel } from "./session_model.ts";
import type { ShardHost } from "./shard_host.ts";
import type { CatalogView } from "./topic_model.ts";

export class TemporaryQueueModel {
  readonly #host: ShardHost;
  readonly #sessions: SessionModel;
  /** The id of the session that owns each queue. */
  readonly #owners = new Map<QueueInfo, number>();

  constructor(host: ShardHost, sessions: SessionModel) {
    this.#host = host;
    this.#sessions = sessions;
  }

  /** Follows an entry, after the session model has. */
  applied(entry: Entry, command: Command, reply: Reply, catalog: CatalogView): void {
    if (command.kind === "createQueue" && reply.kind === "queue" && reply.created) {
      if (command.owner !== undefined) this.#owners.set(reply.queue, command.owner);
    }
    for (const [queue, owner] of this.#owners) {
      const { name, id } = queue;
      const now = catalog?.find(name);
      const exists = now?.id === id && now.state !== "deleting";
      const isOwned = this.#sessions.isOpen(owner);
      if (!exists) this.#owners.delete(queue);
      const isRequested = command.kind === "deleteQueue" && command.name === name;
      if (exists !== isOwned && !(isOwned && isRequested)) {
        const what = `${name} ${exists ? "outlives" : "ends before"} session ${owner}`;
        this.#host.violated("a temporary queue ends with its session", entry, what);
      }
      if (!isOwned) this.#host.count("queue: temporary queues that ended with their session");
    }
  }
}
