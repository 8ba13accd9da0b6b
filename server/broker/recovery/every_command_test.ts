/** One pass of the documented procedure gets past a bug in the handler of any log command. */

import { assertEquals } from "@std/assert";
import { type Command, COMMANDS } from "../../queue/mod.ts";
import { plantCommandBug, plantMiscount } from "../../../tests/cluster/planted_bug.ts";
import { commandPartitionId, decodeCommand, writeU32 } from "../../../lib/wire/mod.ts";
import { Stage } from "../../../tests/cluster/halted_stage.ts";
import type { Outcome, RunningShard } from "../common/running_shard.ts";

const SAMPLES = Deno.readTextFileSync(
  new URL("../../../lib/wire/commands/testdata/commands.txt", import.meta.url),
).trim().split("\n").map((line) => Uint8Array.fromHex(line.split(" ").at(-1)!));

/** Where a command has its partition id. */
const PARTITION_AT = 4;

/** A sample of a kind, addressed to a partition if the kind has one. */
function sampleOf(kind: string, partitionId: number): Uint8Array {
  const sample = SAMPLES.findLast((bytes) => decodeCommand(bytes).kind === kind)!.slice();
  if ("partitionId" in decodeCommand(sample)) {
    writeU32(sample, PARTITION_AT, partitionId);
    assertEquals(commandPartitionId(sample), partitionId);
  }
  return sample;
}

/** Applied, these samples would add users or change the members. Their handlers only miscount. */
const CHANGE_THE_CLUSTER = /User|Node|^(begin|follow)Members|Shards|^shardsAdded|^setCalendar/;

async function check(nodes: number, kind: string, bug: "exception" | "miscount"): Promise<void> {
  await using stage = await Stage.start(nodes, 0);
  const { cluster, client, bad } = stage;
  const neighbor = await stage.neighbor();
  const { partitionId } = (await bad.info()).partitions[0]!;
  await client.close();
  const sample = sampleOf(kind, partitionId);
  // An election can happen at any time, and the new leader's own command may halt the shard first.
  // Once that leader has begun its term, an earlier attempt is either applied or lost.
  const isHalted = () => cluster.nodes.keys().some((node) => stage.status(node).isHalted);
  const propose = async (): Promise<RunningShard | undefined> => {
    for (; !isHalted(); await cluster.advance(10)) {
      const leader = stage.replicas.get(stage.status(1).leader);
      if (!leader?.hasBegunTerm) continue;
      const outcome = new Promise<Outcome>((done) => leader.propose(sample.slice(), done));
      if ((await cluster.advanceDuring(outcome)).kind === "applied") return leader;
    }
    return undefined;
  };
  const text = JSON.stringify(decodeCommand(sample));
  const isSample = (command: Command) => command.kind === kind && JSON.stringify(command) === text;
  const appliedIndex = Math.max(...cluster.nodes.keys().map((id) => stage.status(id).appliedIndex));
  using _ = bug === "exception"
    // The entries that built the stage must not fail in a replay.
    ? plantCommandBug((command, machine) =>
      machine.shard === stage.shard && machine.appliedIndex > appliedIndex && isSample(command)
    )
    : plantMiscount(
      partitionId,
      (command, index) => index > appliedIndex && isSample(command),
      !CHANGE_THE_CLUSTER.test(kind),
    );
  const leader = await propose();
  if (bug === "miscount") {
    // A handler that deletes the partition leaves nothing to miscount.
    if (leader?.machine.isActive(partitionId) === false) return;
    await using publisher = await cluster.connect();
    await cluster.advanceDuring(publisher.queue(bad.name).publish("detects").catch(() => {}));
  }

  await stage.quarantine();
  // An operator does not repeat the command that lifts a quarantine.
  if (kind !== "liftQuarantine") await propose();
  await using again = await cluster.connect();
  await cluster.advanceDuring(again.queue(neighbor).publish("after"));
  const messages = await Array.fromAsync(again.queue(neighbor).peek());
  assertEquals(messages.map((message) => message.text()), ["before", "after"]);
  assertEquals((await again.queue(stage.good.name).info()).ready, 1);
  await stage.serving();
}

for (const kind of Object.keys(COMMANDS)) {
  for (const bug of ["exception", "miscount"] as const) {
    for (const nodes of [1, 3]) {
      Deno.test(`${nodes} node(s) resume after one repair: ${bug} in ${kind}`, () => {
        return check(nodes, kind, bug);
      });
    }
  }
}
