/** No request can take the last disk space, or the quota of another tenant. */

import { assertEquals } from "@std/assert";
import { hashToken } from "../../../lib/wire/format/token_hash.ts";
import type { ClientRequest } from "../../../lib/wire/mod.ts";
import { plain, type Step } from "./application.ts";
import { NATIVE_SAMPLES, send, settle } from "./native_samples.ts";
import { SmallNode, WRITE_KINDS } from "./small_disk.ts";

type Kind = ClientRequest["kind"];

/** The requests whose repetition appends nothing, with the reason. */
const WITHOUT_ENTRIES: Partial<Record<Kind, string>> = {
  holdShard: "Only the end of a hold appends, and that is the command of markState",
  joinCluster: "A node is added only once",
  removeNode: "A node is removed only once",
  renewRestoration: "It only resets a timer of the leader",
  restorePartition: "The sample has no valid part of a backup",
};

/**
 * Replaces the samples whose last request would not append again, or is too large for the floor.
 */
const FLOOR_STEPS: Partial<Record<Kind, Step>> = {
  publish: async (c) => c.publish(await c.app.queue()),
  async receive(caller) {
    await caller.publish(await caller.app.queue(), plain(2_000));
    await send(caller, "receive");
  },
  retirePartition: async (c) => send(c, "retirePartition", {}, await c.app.backlog()),
  setUserWithKey(caller) {
    const addToken = { hash: hashToken("fmq_key"), createdAtMs: 0, secret: "fmq_key" };
    return send(caller, "setUserWithKey", { addToken });
  },
};

async function exhaust(kind: Kind, step: Step, floorStep = step): Promise<void> {
  {
    await using node = await SmallNode.start();
    await node.exhaustShare(step, 200);
  }
  await using node = await SmallNode.start();
  const appends = await node.exhaustFloor(kind, floorStep);
  assertEquals(appends, !(kind in WITHOUT_ENTRIES), "Its sample must append when it is repeated");
}

const CLAIM = "repeated on a small disk, leaves the floor and the quota of another tenant";

for (const kind of WRITE_KINDS) {
  const sample = NATIVE_SAMPLES[kind]!;
  const step = "denied" in sample ? sample.denied : sample;
  Deno.test(`${kind}, ${CLAIM}`, () => exhaust(kind, step, FLOOR_STEPS[kind]));
}

for (const operation of ["extend", "nack", "reject", "return"] as const) {
  Deno.test(`settle (${operation}), ${CLAIM}`, () =>
    exhaust("settle", (caller) => settle(caller, operation)));
}

// Together, the concurrent requests are larger than the disk, and arrive before its next check.
for (const kind of ["saveCheckpoint", "reportProgress", "publish", "settleAndPublish"] as const) {
  Deno.test(`a burst of ${kind} requests leaves the floor of a disk without tenants`, async () => {
    await using node = await SmallNode.start();
    for (const name of ["shop", "bank"]) await node.admin.policies.delete(name);
    await node.pass(2_000);
    await node.repeat(NATIVE_SAMPLES[kind] as Step, (count) => count >= 64);
  });
}
