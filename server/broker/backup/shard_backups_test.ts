import { assertEquals } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { ShardBackups } from "./shard_backups.ts";

/** Requests five captures, each through its own link, and returns those that exceeded the limit. */
function rejectedMarks({ closesLinks }: { closesLinks: boolean }): number[] {
  const host = { clock: new ManualClock(), nodeId: 1 } as unknown as ShardHost;
  const backups = new ShardBackups({ id: 0 } as RunningShard, host, () => {});
  const rejected: number[] = [];
  for (let mark = 1; mark <= 5; mark++) {
    const link = { closed: false };
    backups.requestCapture(mark, link as ClientLink, { withKeys: true }, (result) => {
      if (String(result).startsWith("Too many")) rejected.push(mark);
    });
    link.closed = closesLinks;
  }
  return rejected;
}

Deno.test("the abandoned attempts of a backup do not count as concurrent backups", () => {
  assertEquals(rejectedMarks({ closesLinks: false }), [5]);
  assertEquals(rejectedMarks({ closesLinks: true }), []);
});
