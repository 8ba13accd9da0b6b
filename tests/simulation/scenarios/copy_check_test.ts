/**
 * The startup check for copied data directories (`server/broker/node/copy_check.ts`).
 *
 * @module
 */

import { assertEquals, assertInstanceOf, assertStringIncludes } from "@std/assert";
import { DuplicateNodeError } from "../../../server/broker/peers/duplicates.ts";
import { SimulatedDisk } from "../../../lib/runtime/memory/disk.ts";
import { DataDirectory } from "../../../storage/mod.ts";
import { Clone } from "../identity_faults.ts";
import { ScenarioHarness } from "./harness.ts";

Deno.test("a copy that has the member list but no cluster id yet is rejected at startup", async () => {
  const stage = new ScenarioHarness(1);
  const { cluster, world: { random } } = stage;
  await stage.start();
  await stage.until(() => cluster.nodes.every(({ meta }) => meta?.members !== undefined));
  const original = cluster.nodes[2]!;
  const copy = new Clone(cluster, original, "10.1.0.3", random.fork());

  // After a disk replacement, a node can receive the member list before the cluster id.
  const { clock } = copy.machine.spawn("disk", random.fork());
  copy.disk = new SimulatedDisk({ clock, random: random.fork().next });
  const options = { nodeId: original.id, random: random.fork().next };
  const directory = await stage.wait(DataDirectory.open(copy.disk, "data", options));
  await stage.wait(directory.setMembers(original.meta!.members!, 1));
  assertEquals(directory.meta.clusterId, null);
  directory.close();

  copy.start();
  await stage.until(() => copy.isRunning || copy.failure !== undefined);
  assertInstanceOf(copy.failure, DuplicateNodeError);
  assertStringIncludes(copy.failure!.message, "is a copy of node 3 at 10.0.0.3:7402");
  await stage.end();
});
