import { assertEquals } from "@std/assert";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { PublishArena, PublishBatch, trimEntry } from "../../../lib/wire/mod.ts";
import { encodeRecords } from "../../../storage/mod.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { EntryExchange } from "./entry_exchange.ts";

Deno.test("a replica that was set aside accepts no trimmed entry, because it must replay it", async () => {
  const host = {
    members: { others: [2] },
    levels: { of: () => FEATURE_LEVEL },
    clock: { setTimeout: () => 1, clearTimeout() {} },
    send: () => true,
  };
  const exchange = new EntryExchange({ id: 0 } as RunningShard, host as unknown as ShardHost);
  const batch = new PublishBatch(new PublishArena());
  for (let i = 0; i < 8; i++) batch.add("body");
  const whole = batch.encodeCommand({ shard: 0, partitionId: 1, sessionId: 1, baseSequence: 0 });
  const records = encodeRecords(
    [whole, trimEntry(whole, [3], 9)!, whole]
      .map((data, at) => ({ index: 5 + at, term: 1, kind: 0, data } as const)),
  );
  const fetched = exchange.fetchAny([5, 6, 7], (entries) => entries);
  exchange.responded(2, { firstIndex: 5, records }, true);
  assertEquals((await fetched).map(({ index }) => index), [5]);
});
