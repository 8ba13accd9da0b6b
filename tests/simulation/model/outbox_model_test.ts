import { assertEquals, assertThrows } from "@std/assert";
import type { Transfer } from "../../../server/queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import { nameOfDead } from "./message_name.ts";
import { OutboxModel } from "./outbox_model.ts";
import { strictHost } from "./_testing.ts";

const entry: Entry = { index: 9, term: 1, kind: 0, data: new Uint8Array() };
const death = {
  queue: "jobs",
  partition: 1,
  offset: 7,
  deliveryCount: 3,
  reason: "rejected",
} as const;
const deadQueue = { queue: "jobs.dead", partition: 0 };
const target = { queue: "mail", partition: 2 };
const deadName = nameOfDead("a", death);

const deadTransfer = (id: number): Transfer => {
  return { id, target: deadQueue, entryIndex: 4, position: 0, death: { ...death, atMs: 0 } };
};
const postedTransfer = (id: number, position = 0): Transfer => {
  return { id, target, entryIndex: 9, position };
};

/** An outbox with a dead letter (id 1) and two messages for another queue (ids 2 and 3). */
function setUp(): OutboxModel {
  const outbox = new OutboxModel(strictHost);
  outbox.bury("a", death, "jobs.dead");
  outbox.post(9, 0, "b", target);
  outbox.post(9, 1, "c", target);
  outbox.compare(entry, [deadTransfer(1), postedTransfer(2), postedTransfer(3, 1)]);
  return outbox;
}

Deno.test("OutboxModel tracks messages to their targets", () => {
  const outbox = setUp();
  assertEquals(outbox.arrive(entry, deadQueue, 1, 1, [deadName]).dead, 1);
  assertEquals(outbox.arrive(entry, target, 2, 3, ["b", "c"]).dead, 0);
  outbox.done(entry, [1, 2, 3]);
  outbox.done(entry, [1]);
  assertEquals(outbox.size, 0);
});

Deno.test("OutboxModel detects a missing or unexpected transfer", () => {
  const outbox = setUp();
  outbox.bury("d", { ...death, offset: 8 }, "jobs.dead");
  assertThrows(() => outbox.compare(entry, []), Error, "is in transit");
  assertThrows(() => setUp().compare(entry, [deadTransfer(4)]), Error, "enters the outbox once");
  const other = setUp();
  other.post(9, 2, "e", deadQueue);
  assertThrows(() => other.compare(entry, [postedTransfer(4, 2)]), Error, "enters the outbox once");
});

Deno.test("OutboxModel detects a message that arrives twice, too early or changed", () => {
  const outbox = setUp();
  outbox.arrive(entry, target, 2, 3, ["b", "c"]);
  assertThrows(() => outbox.arrive(entry, target, 2, 3, ["b", "c"]), Error, "moves once");
  assertThrows(
    () => setUp().arrive(entry, target, 3, 2, ["c", "b"]),
    Error,
    "messages in transit arrive",
  );
  assertThrows(
    () => setUp().arrive(entry, target, 2, 3, ["b"]),
    Error,
    "messages in transit arrive",
  );
  const twice = nameOfDead("a", { ...death, deliveryCount: 2 });
  assertThrows(
    () => setUp().arrive(entry, deadQueue, 1, 1, [twice]),
    Error,
    "messages in transit arrive",
  );
});

Deno.test("OutboxModel detects a message that leaves before it has arrived", () => {
  assertThrows(() => setUp().done(entry, [2]), Error, "only after it arrives");
});

Deno.test("OutboxModel lets a transfer omit purged messages, and no others", () => {
  const outbox = setUp();
  outbox.purge("mail");
  outbox.post(9, 2, "d", target);
  outbox.compare(entry, [postedTransfer(4, 2)]);
  assertThrows(() => outbox.arrive(entry, target, 2, 4, ["b", "c"]), Error, "in transit arrive");
  outbox.arrive(entry, target, 2, 4, ["d"]);
});

Deno.test("OutboxModel purges the replays that became due in the purge's own entry", () => {
  const outbox = setUp();
  outbox.revive("d", { ...target, offset: 5 });
  assertEquals(outbox.purge("mail").length, 3);
  outbox.compare(entry, []);
  outbox.post(9, 2, "e", target);
  outbox.compare(entry, [postedTransfer(5, 2)]);
});
