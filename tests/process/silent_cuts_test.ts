/** Skipped, with the reason, if the machine lacks the prerequisites. */

import { assertEquals, assertLess } from "@std/assert";
import { OwnNetworks } from "./own_networks.ts";
import { cutLeadersOff } from "./silent_cuts.ts";

const reason = await OwnNetworks.reasonWhyNot();
const name = "a silently partitioned leader is replaced, and no publish fails";
if (reason !== undefined) console.log(`skipped: "${name}": ${reason}`);

Deno.test({
  name,
  ignore: reason !== undefined,
  async fn() {
    const { gapsMs, failures } = await cutLeadersOff(2);
    assertEquals(failures, []);
    // The client's own timeouts are far longer than an acceptable pause.
    for (const gapMs of gapsMs) assertLess(gapMs, 5_000);
  },
});
