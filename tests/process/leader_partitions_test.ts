/** Skipped, with the reason, if the machine lacks the prerequisites. */

import { assertEquals } from "@std/assert";
import { IsolatedNetworks } from "./isolated_networks.ts";
import { partitionLeaders } from "./leader_partitions.ts";

const reason = await IsolatedNetworks.reasonWhyNot();
const name = "a silently partitioned leader is replaced, and no publish fails";
if (reason !== undefined) console.log(`skipped: "${name}": ${reason}`);

Deno.test({
  name,
  ignore: reason !== undefined,
  async fn() {
    // The timeouts outlast the test, so it fails if the client merely waits them out.
    const hourMs = 3_600_000;
    const { failures } = await partitionLeaders(2, {
      pingTimeoutMs: hourMs,
      requestTimeoutMs: hourMs,
    });
    assertEquals(failures, []);
  },
});
