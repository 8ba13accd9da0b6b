import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { type LogFields, type Logger, silentLogger } from "../../broker/common/logger.ts";
import { connect } from "../../mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

/** Collects the audit lines of all nodes. */
function recorder(): { lines: LogFields[]; log: Logger; take(): string[] } {
  const lines: LogFields[] = [];
  return {
    lines,
    log: { ...silentLogger, info: (message, fields) => message === "audit" && lines.push(fields!) },
    take: () =>
      lines.splice(0).map((line) =>
        ["user", "action", "target", "outcome"].map((name) => `${line[name]}`).join(" ")
      ),
  };
}

for (const threads of [1, 2]) {
  Deno.test(`each action is logged once in a cluster with ${threads} thread(s) per node`, async () => {
    const { lines, log, take } = recorder();
    await using cluster = await TestCluster.start(3, { shards: 3, threads, log });
    const follower = await cluster.leader() % 3 + 1;
    await using anonymous = await cluster.connect(follower);
    const { token } = await anonymous.users.add("ann", ["admin"]);
    // The first user ends anonymous connections, so the client may have to retry with the new token.
    assertMatch(take()[0]!, /^null setUser user:ann (success|unknown)$/);
    await using ann = await connect(cluster.server(follower), { token });
    const { token: bobs } = await ann.users.add("bob", ["publish=jobs"]);
    await using bob = await connect(cluster.server(follower), { token: bobs });
    await ann.createQueue("jobs");
    await ann.createQueue("jobs");
    await bob.queue("jobs").publish("private");
    await ann.queue("jobs").pause();
    await assertRejects(() => bob.deleteQueue("jobs"));
    await ann.queue("jobs").purge();
    await ann.deleteQueue("jobs");
    await assertRejects(() => ann.deleteQueue("jobs"));
    await until("the threads have logged", () => lines.length >= 7);

    for (const { client } of lines) assertMatch(client as string, /^127\.[\d.]+:\d+$/);
    for (const secret of [token, bobs, "private"]) assert(!JSON.stringify(lines).includes(secret));
    assertEquals(take().sort(), [
      "ann createQueue queue:jobs success",
      "ann deleteQueue queue:jobs failed",
      "ann deleteQueue queue:jobs success",
      "ann editQueue queue:jobs success",
      "ann purgePartition queue:jobs success",
      "ann setUser user:bob success",
      "bob deleteQueue queue:jobs denied",
    ]);
  });
}
