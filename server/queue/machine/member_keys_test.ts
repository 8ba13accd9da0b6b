import { assertEquals } from "@std/assert";
import { BatchShard } from "../_model/batch_shard.ts";
import type { MessageDetails } from "../../../format/commands.ts";

const WINDOW = { unique: "k", uniqueForMs: 60_000 };
const KEYS: Record<string, MessageDetails> = {
  key: { unique: "k" },
  "key until delivery": { unique: "k", uniqueUntil: "delivery" },
  window: WINDOW,
  debounce: { unique: "k", debounceMs: 60_000 },
};

Deno.test("a member of a canceled batch costs no other job, in any order of events", () => {
  const orders = ["MOV", "OMV", "MVO", "OVM", "VMO", "VOM"];
  for (const [memberKey, member] of Object.entries(KEYS)) {
    for (const [otherKey, other] of Object.entries(KEYS)) {
      for (const otherBatch of [undefined, 2]) {
        for (const order of orders) {
          const shard = new BatchShard();
          let offset = 0;
          for (const event of order) {
            if (event === "M") shard.add(1, [member]);
            else if (event === "V") shard.finish(1, true);
            else {
              offset = shard.machine.stats(1)!.nextOffset;
              shard.add(otherBatch, [other]);
            }
          }
          // The verdict also answers the report of a member that came after it.
          shard.finish(1, true);
          assertEquals(shard.live, [offset], `${memberKey}, ${otherKey}, ${otherBatch}, ${order}`);
        }
      }
    }
  }
});

Deno.test("a job outside a batch neither replaces a member nor stands in for it", () => {
  for (const details of [KEYS.key!, KEYS.debounce!]) {
    const shard = new BatchShard();
    for (const batch of [undefined, 1, undefined]) shard.add(batch, [details]);
    assertEquals(shard.live.includes(1), true);
  }
});

Deno.test("members of one batch deduplicate each other, also after a restart", () => {
  for (const [name, details] of Object.entries(KEYS)) {
    const shard = new BatchShard();
    shard.add(1, [details]);
    shard.restart();
    shard.add(1, [details]);
    assertEquals(shard.live, [name === "debounce" ? 1 : 0], name);
  }
});

Deno.test("the window of an ordinary job or an acked member applies to every message", () => {
  for (const first of [undefined, 1]) {
    const shard = new BatchShard();
    shard.add(first, [WINDOW]);
    shard.restart();
    shard.run(0);
    shard.finish(1, true);
    shard.restart();
    for (const batch of [undefined, 2]) shard.add(batch, [WINDOW]);
    assertEquals(shard.live, []);
    shard.pass(60_000);
    shard.add(undefined, [WINDOW]);
    assertEquals(shard.live, [3]);
  }
});

Deno.test("below level 4, members share their keys with all messages", () => {
  const shard = new BatchShard({}, { level: 3 });
  for (const batch of [1, 2, undefined]) shard.add(batch, [KEYS.key!]);
  assertEquals(shard.live, [0]);
});

Deno.test("a message that a full queue rejects and dead-letters is no member", () => {
  for (const [level, counts] of [[4, [1, 0, 0, 0, 0]], [3, [2, 0, 1, 0, 0, 0, 1, 0]]] as const) {
    const shard = new BatchShard({ maxMessages: 1, deadLetterOverflow: true }, { level });
    shard.add(1, [{}, {}], true);
    assertEquals(shard.machine.jobBatches.sourcesOf(1)[0]!.counts.encode(), [...counts]);
  }
});
