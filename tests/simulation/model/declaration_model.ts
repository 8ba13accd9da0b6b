/**
 * Checks that an unchanged declaration undoes no edit, and that a new value of a declaration
 * applies. The leader decides that before it logs the command, so this also checks requests that
 * race with each other or with a failover.
 *
 * @module
 */

import { fingerprintsOf } from "../../../server/queue/catalog/declared_settings.ts";
import type { Command, QueueInfo, Reply } from "../../../server/queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import type { ShardHost } from "./shard_host.ts";
import type { CatalogView } from "./topic_model.ts";

interface DeclaredQueue {
  /** The queue after the previous entry. */
  info: QueueInfo;
  /** By setting: the fingerprints of its declared values, oldest first. */
  readonly declared: Map<string, string[]>;
}

export class DeclarationModel {
  readonly #host: ShardHost;
  /** By id. A restored queue is absent, because the model does not know its declarations. */
  readonly #queues = new Map<number, DeclaredQueue>();

  constructor(host: ShardHost) {
    this.#host = host;
  }

  applied(entry: Entry, command: Command, reply: Reply, catalog: CatalogView): void {
    const isChange = command.kind === "createQueue" || command.kind === "editQueue";
    if (isChange && reply.kind === "queue") {
      const { queue: info, created } = reply;
      if (created) this.#queues.set(info.id, { info, declared: new Map() });
      const queue = this.#queues.get(info.id);
      for (const fingerprint of queue ? command.declared ?? [] : []) {
        this.#declare(entry, queue!, fingerprint, command.kind === "editQueue" ? info : undefined);
      }
    }
    for (const [id, queue] of this.#queues) {
      const info = catalog?.find(queue.info.name);
      if (info?.id === id) queue.info = info;
      else this.#queues.delete(id);
    }
  }

  /** @param after Absent for a creation, which changes no existing queue. */
  #declare(entry: Entry, queue: DeclaredQueue, fingerprint: string, after?: QueueInfo): void {
    const setting = fingerprint.split("=")[0]!;
    const earlier = queue.declared.get(setting) ?? [];
    queue.declared.set(setting, [...earlier, fingerprint]);
    if (after === undefined) return;
    const [was, is] = [queue.info, after].map(({ settings }) =>
      fingerprintsOf({ [setting]: Reflect.get(settings, setting) })[0]
    );
    const what = `${setting} of queue ${after.name}`;
    if (!earlier.includes(fingerprint)) {
      if (is !== fingerprint) this.#host.violated("a changed declaration applies", entry, what);
      this.#host.count("queue: changed declarations");
    } else if (was !== earlier.at(-1)) {
      if (is !== was) this.#host.violated("an unchanged declaration undoes no edit", entry, what);
      this.#host.count("queue: edits kept against a declaration");
    }
  }
}
