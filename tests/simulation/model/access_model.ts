/**
 * Models authorization in a shard's log: no command takes effect unless its user has the permission
 * at that point in the log.
 *
 * @module
 */

import type { Command, Reply } from "../../../server/queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import type { ShardHost } from "./shard_host.ts";

/** One shard's view of the users. */
export class AccessModel {
  readonly #host: ShardHost;
  /** By user: the permissions, such as `publish=queue-0`. */
  readonly #allow = new Map<string, readonly string[]>();
  /** By session: the user who opened it, if it was authenticated. */
  readonly #userOf = new Map<number, string>();

  constructor(host: ShardHost) {
    this.#host = host;
  }

  /**
   * Applies a command that succeeded.
   *
   * @param queueOf The queue of a partition.
   */
  apply(
    entry: Entry,
    command: Command,
    reply: Reply,
    queueOf: (partition: number) => string,
  ): void {
    switch (command.kind) {
      case "setUser":
        if (reply.kind === "user") this.#allow.set(reply.user.name, reply.user.allow);
        return;
      case "removeUser":
        return void this.#allow.delete(command.name);
      case "copyUsers":
        // A late or incomplete copy of the users is ignored.
        if (reply.kind !== "usersCopied" || reply.revision !== command.revision) return;
        if (command.since === 0) this.#allow.clear();
        for (const { name, allow } of command.users) this.#allow.set(name, allow);
        return;
      case "openSession":
        return this.follow(command.sessionId ?? entry.index, command.user);
      case "publish":
        return this.#check(entry, command, "publish", queueOf(command.partitionId));
      case "attachConsumer":
      case "controlConsumer":
      case "settle":
        return this.#check(entry, command, "consume", queueOf(command.partitionId));
      case "settleAndPublish":
        this.#check(entry, command, "consume", queueOf(command.partitionId));
        for (const { queue } of command.targets) this.#check(entry, command, "publish", queue);
    }
  }

  /** Records the user of a session that was opened here or imported from another shard. */
  follow(sessionId: number, user: string | undefined): void {
    if (user !== undefined) this.#userOf.set(sessionId, user);
  }

  #check(entry: Entry, { sessionId }: { sessionId: number }, verb: string, queue: string): void {
    const user = this.#userOf.get(sessionId);
    if (user === undefined) return;
    const allow = this.#allow.get(user) ?? [];
    this.#host.count("users: requests served");
    if (["admin", verb, `${verb}=${queue}`].some((one) => allow.includes(one))) return;
    const what = `${user} has ${allow.join(", ") || "no permissions"}, but did ${verb}=${queue}`;
    this.#host.violated("no command runs without permission", entry, what);
  }
}
