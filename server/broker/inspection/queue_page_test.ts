import { assertEquals } from "@std/assert";
import { type QueueInfo, queueSettings } from "../../queue/mod.ts";
import { replyQueueOf } from "../../../lib/wire/mod.ts";
import { queuePage } from "./queue_page.ts";

const number = Number.MAX_SAFE_INTEGER;

/** Queues with the largest possible encoding, apart from their names. */
function queuesNamed(names: readonly string[], partitions = 1): QueueInfo[] {
  const settings = queueSettings({ maxBytes: 1e15, maxMessages: 1e12, historyMs: 2_000_000_000 });
  const partition = { id: number, number: 1_023, shard: 255 };
  return names.map((name) => ({
    id: number,
    name,
    settings,
    paused: false,
    revision: number,
    partitions: new Array(partitions).fill(partition),
    state: "creating",
    growingFrom: 1_023,
  }));
}

const all = queuesNamed(Array.from({ length: 60_000 }, (_, at) => `ü${100_000 + at}`));

Deno.test("queuePage() lists each visible queue once, across pages", () => {
  const listed: string[] = [];
  const sees = (name: string) => !name.endsWith("7");
  let pages = 0;
  for (let after: string | undefined = ""; after !== undefined; pages++) {
    const page = queuePage(all, after, sees);
    listed.push(...page.queues.map(({ name }) => name));
    after = page.next;
  }
  assertEquals(listed, all.map(({ name }) => name).filter(sees));
  assertEquals(pages > 10, true);
});

Deno.test("queuePage() continues after a deleted queue", () => {
  const queues = queuesNamed(["a", "c"]);
  assertEquals(queuePage(queues, "b", () => true).queues.map(({ name }) => name), ["c"]);
  assertEquals(queuePage(queues, "c", () => true), { queues: [] });
});

Deno.test("queuePage() omits reply queues", () => {
  const queues = queuesNamed(["a", replyQueueOf("0".repeat(32), "ann"), "z"]);
  assertEquals(queuePage(queues, "", () => true).queues.map(({ name }) => name), ["a", "z"]);
});
