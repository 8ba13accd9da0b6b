import { assertEquals, assertMatch } from "@std/assert";
import { DEFAULT_LIMITS } from "../../../format/limits.ts";
import { queueSettings } from "../../../format/settings.ts";
import { Catalog } from "../../queue/catalog/catalog.ts";
import { withLosses } from "./edit_losses.ts";
import type { ShardCall } from "./shard_call.ts";

Deno.test("a count that cannot be read is not taken for an empty queue", async () => {
  const catalog = new Catalog(DEFAULT_LIMITS);
  const creation = {
    name: "mail",
    settings: queueSettings(),
    shardCount: 1,
    acceptExisting: false,
  };
  catalog.create({ kind: "createQueue", ...creation });
  catalog.completeTask(1, "create");
  const { promise, resolve, reject } = Promise.withResolvers<[string, string]>();
  const client = { countIncoming: () => Promise.reject(new Error("Shard 1 is not available")) };
  const call = {
    shard: { machine: { catalog } },
    host: { client, shardCount: () => 2 },
    canSee: () => true,
    reject: (...error: [string, string]) => resolve(error),
  };
  const changes = new Map([["mail", queueSettings({ maxReady: 1, overflow: "dropOldest" })]]);
  withLosses(call as unknown as ShardCall, changes, reject);
  const [code, message] = await promise;
  assertEquals(code, "overloaded");
  assertMatch(message, /Shard 1.*acceptLoss/);
});
