import { assertThrows } from "@std/assert";
import type { Entry } from "../../../raft/mod.ts";
import { fingerprintsOf } from "../../../server/queue/catalog/declared_settings.ts";
import { type QueueInfo, queueSettings } from "../../../server/queue/mod.ts";
import { strictHost } from "./_testing.ts";
import { DeclarationModel } from "./declaration_model.ts";
import type { ShardHost } from "./shard_host.ts";

/** Follows changes of one queue, each with the `leaseMs` that it declares and that it leaves. */
function follow(...changes: [declared: number | undefined, leaseMs: number][]): void {
  const model = new DeclarationModel({ ...strictHost, count() {} } as unknown as ShardHost);
  for (const [at, [value, leaseMs]] of changes.entries()) {
    const queue = { id: 1, name: "jobs", settings: queueSettings({ leaseMs }) } as QueueInfo;
    const declared = value === undefined ? [] : fingerprintsOf({ leaseMs: value });
    const command = { kind: "editQueue", name: "jobs", settings: {}, declared } as const;
    const reply = { kind: "queue", queue, created: at === 0 } as const;
    model.applied({} as Entry, command, reply, { find: () => queue });
  }
}

Deno.test("the model detects a declaration that undoes an edit", () => {
  follow([1_000, 1_000], [undefined, 9_000], [1_000, 9_000]);
  const undone = () => follow([1_000, 1_000], [undefined, 9_000], [1_000, 1_000]);
  assertThrows(undone, Error, "undoes no edit");
});

Deno.test("the model detects a changed declaration that does not apply", () => {
  follow([1_000, 1_000], [undefined, 9_000], [2_000, 2_000], [1_000, 1_000]);
  const ignored = () => follow([1_000, 1_000], [undefined, 9_000], [2_000, 9_000]);
  assertThrows(ignored, Error, "a changed declaration applies");
});
