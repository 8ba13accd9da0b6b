/**
 * Scenario tests for restoring a backup under faults.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { sampleBackup } from "../../../server/broker/backup/_testing.ts";
import { BackupReader } from "../../../server/broker/backup/backup_reader.ts";
import { Restorer } from "../../../server/broker/restore/restoration.ts";
import { runRestore } from "../../../cli/backup/run_restore.ts";
import { coreOf } from "../../../client/client.ts";
import { Restoration } from "../../../client/manage/restoration.ts";
import { FEATURE_LEVEL } from "../../../server/queue/mod.ts";
import { type ScenarioClient, ScenarioHarness } from "./harness.ts";

/** Restores a queue with four messages in two partitions, with a fault at each request. */
async function restore(
  seed: number,
  injectFault: (stage: ScenarioHarness, user: ScenarioClient, request: number) => void,
): Promise<void> {
  const backup = await BackupReader.open([await sampleBackup()], "sample.backup");
  const restorer = new Restorer(backup, {});
  const stage = new ScenarioHarness(seed, { shards: 3 });
  const { nodes, raftChecker } = stage.cluster;
  await stage.start();
  const shards = () => [0, 1, 2].flatMap((id) => raftChecker.shards(id));
  await stage.until(() => shards().every((shard) => shard?.machine.level === FEATURE_LEVEL));
  const user = await stage.connect(nodes, { name: "restorer", requestTimeoutMs: 60_000 });
  const { client } = user;
  const cluster = new Restoration(coreOf(client));
  let requests = 0;
  const stagedIds: number[] = [];
  const asking = <T>(answer: Promise<T>): Promise<T> => {
    injectFault(stage, user, ++requests);
    return answer;
  };
  const restoring = restorer.run({
    now: () => cluster.now(),
    restoreQueue: async (queue) => {
      const staged = await asking(cluster.stageQueue({ ...queue, replace: false }));
      stagedIds.push(staged.id);
      return staged;
    },
    restorePartition: (shard, arrival) => asking(cluster.restorePartition(shard, arrival)),
    endRestoration: (id) => asking(cluster.commit(id, stagedIds.length, Math.max(...stagedIds))),
  }, "r1");
  await stage.wait(restoring);
  for (const node of nodes) if (!node.alive) node.start();
  const texts = await stage.wait(
    Array.fromAsync(client.queue("jobs").peek(), (message) => message.text()),
  );
  assertEquals(texts.sort(), ["four", "one", "three", "two"]);
  await stage.end();
}

Deno.test("a restore survives connection resets", async () => {
  for (let seed = 1; seed <= 3; seed++) {
    await restore(seed, (stage, { machine }) => stage.reset(machine));
  }
});

Deno.test("a restore survives leader crashes", async () => {
  for (let seed = 1; seed <= 3; seed++) {
    await restore(seed, ({ cluster: { nodes } }, _, request) => {
      const dead = nodes.filter((node) => !node.alive);
      if (dead.length === 0) nodes[request % nodes.length]!.kill();
      for (const node of dead) node.start();
    });
  }
});

/**
 * Runs `restore --replace` on a queue with one message. `fault` runs at the nth request, and
 * returns whether to kill the restore command there.
 */
async function replace(
  seed: number,
  nth: number,
  fault: (stage: ScenarioHarness) => boolean,
): Promise<string[]> {
  const restorer = new Restorer(
    await BackupReader.open([await sampleBackup()], "sample.backup"),
    {},
  );
  const stage = new ScenarioHarness(seed, { shards: 3 });
  const { nodes, raftChecker } = stage.cluster;
  await stage.start();
  const shards = () => [0, 1, 2].flatMap((id) => raftChecker.shards(id));
  await stage.until(() => shards().every((shard) => shard?.machine.level === FEATURE_LEVEL));
  const { client } = await stage.connect(nodes, { name: "user", requestTimeoutMs: 60_000 });
  const { client: operator } = await stage.connect(nodes, {
    name: "restorer",
    requestTimeoutMs: 60_000,
  });
  await stage.wait(stage.publish(client, "jobs"));
  let requests = 0;
  await stage.wait(
    runRestore(operator, restorer, {
      id: "r1",
      replace: true,
      timeoutMs: 60_000,
      signal: new AbortController().signal,
      onProgress() {
        // A closed client cannot clean up, like a killed process.
        if (++requests === nth && fault(stage)) void operator.close();
      },
    }).catch(() => {}),
  );
  for (const node of nodes) if (!node.alive) node.start();
  await stage.pass(20_000);
  assertEquals(raftChecker.shards(0).map((shard) => shard?.machine.catalog?.restorations.size), [
    0,
    0,
    0,
  ]);
  const texts = await stage.wait(
    Array.fromAsync(client.queue("jobs").peek(), (message) => message.text()),
  );
  await stage.end();
  return texts.sort();
}

Deno.test("restore --replace leaves the old queue when the command dies at any step", async () => {
  for (let nth = 1; nth <= 4; nth++) assertEquals((await replace(nth, nth, () => true)).length, 1);
});

Deno.test("restore --replace completes when a node dies at any step", async () => {
  for (let seed = 0; seed < 6; seed++) {
    const texts = await replace(seed + 1, 1 + seed % 4, ({ cluster: { nodes } }) => {
      nodes[seed % 3]!.kill();
      return false;
    });
    assertEquals(texts, ["four", "one", "three", "two"]);
  }
});
