import { assertEquals, assertStringIncludes } from "@std/assert";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { silentLogger } from "../common/logger.ts";
import { JoinCheck } from "./join_check.ts";

function setUp(foundUid: string) {
  const list = { uid: "own", revision: 1, nodes: [], lastId: 1, followed: [1] };
  const errors: string[] = [];
  const check = new JoinCheck({
    members: { list, others: [] },
    clock: { monotonic: () => 0 } as Clock,
    log: { ...silentLogger, error: (message) => errors.push(message) },
    find: () => Promise.resolve({ ...list, uid: foundUid, revision: 9 }),
  });
  return { check, errors };
}

Deno.test("--join that names another cluster is reported, and its member list is never taken", async () => {
  const { check, errors } = setUp("other");
  await check.check();
  assertStringIncludes(errors.join(), "--join is ignored");
  assertEquals(await check.findOwn(), undefined);
});

Deno.test("--join that names the node's own cluster is not reported", async () => {
  const { check, errors } = setUp("own");
  await check.check();
  assertEquals([errors, (await check.findOwn())?.revision], [[], 9]);
});
