/**
 * Backups of a cluster whose messages move between queues while nodes crash and connections break.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { bodiesIn } from "../../../cli/backup/_testing.ts";
import { ClusterCapture } from "../../../cli/backup/cluster_capture.ts";
import { writeBackup } from "../../../cli/backup/write_backup.ts";
import { CommandError } from "../../../cli/terminal/failures.ts";
import { type Client, coreOf } from "../../../client/client.ts";
import { FlowMQError } from "../../../client/common/errors.ts";
import { concatBytes } from "../../../lib/wire/mod.ts";
import { HEALTHY_NETWORK } from "../world/network.ts";
import { ScenarioHarness } from "./harness.ts";

const QUEUES = ["a", "b", "c"];
const MESSAGES = 60;
const BACKUPS = 8;

/** Request timeout, in virtual milliseconds. */
const PATIENCE_MS = 15_000;

/** Consumes a queue and forwards its messages to the next one. */
async function passOn(client: Client, from: string, to: string): Promise<void> {
  for await (const delivery of client.queue(from).consume({ prefetch: 5 })) {
    const [, number, round = 0] = /-(\d+)(?:-(\d+))? /.exec(delivery.text())!;
    const body = `copy-${number}-${Number(round) + 1} `;
    // Errors can be ignored: either this message is redelivered or the forwarded one arrives.
    void delivery.ack({ publish: [{ queue: to, body }] }).catch(() => {});
  }
}

/** Takes a backup. Returns `undefined` if the source node crashes. */
async function backUp(client: Client): Promise<Uint8Array | undefined> {
  const options = { queues: [], timeoutMs: PATIENCE_MS, signal: new AbortController().signal };
  const pieces: Uint8Array[] = [];
  try {
    const capture = await ClusterCapture.take(coreOf(client), options);
    await writeBackup(capture, [], (bytes) => Promise.resolve(void pieces.push(bytes)));
    return concatBytes(pieces);
  } catch (error) {
    if (error instanceof FlowMQError || error instanceof CommandError) return undefined;
    throw error;
  }
}

/** Takes several backups and returns how many succeeded. */
async function makeBackups(
  seed: number,
  injectFault: (stage: ScenarioHarness) => void,
): Promise<number> {
  const stage = new ScenarioHarness(seed, { shards: 3, limits: { snapshotBytes: 20_000 } });
  const { cluster: { nodes, network }, world: { random } } = stage;
  const latencyMs = random.magnitude(0.1, 20);
  network.settings = { ...HEALTHY_NETWORK, latencyMs, jitterMs: 2 * latencyMs };
  await stage.start();
  const { client } = await stage.connect(nodes, { name: "user", requestTimeoutMs: PATIENCE_MS });
  const { client: backupClient } = await stage.connect(nodes, { name: "keeper" });
  for (const name of QUEUES) await stage.wait(client.createQueue(name, { leaseMs: 1_000 }));
  for (let i = 0; i < MESSAGES; i++) await stage.wait(stage.publish(client, "a"));
  const passing = QUEUES.map((name, i) => passOn(client, name, QUEUES[(i + 1) % QUEUES.length]!));
  let made = 0;
  for (let i = 0; i < BACKUPS; i++) {
    await stage.pass(random.below(200));
    const making = backUp(backupClient);
    void stage.pass(random.below(100)).then(() => injectFault(stage));
    const bytes = await stage.wait(making);
    if (bytes === undefined) continue;
    made++;
    const numbers = (await bodiesIn(bytes)).map((text) => Number(/-(\d+)/.exec(text)![1]));
    const all = Array.from({ length: MESSAGES }, (_, number) => number);
    assertEquals(numbers.sort((a, b) => a - b), all, `seed ${seed}, backup ${i}`);
  }
  await stage.wait(Promise.all([client.close(), backupClient.close(), ...passing]));
  await stage.end();
  return made;
}

Deno.test("two backups on one client end, as does a backup of a cluster that is down", async () => {
  const stage = new ScenarioHarness(1, { shards: 2 });
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "operator" });
  await stage.wait(stage.publish(client, "a"));
  for (const gapMs of [0, 0.5, 2]) {
    const first = backUp(client);
    await stage.pass(gapMs);
    await stage.wait(Promise.all([first, backUp(client)]));
  }
  assertEquals(await bodiesIn((await stage.wait(backUp(client)))!), ["message-0 "]);
  for (const node of stage.cluster.nodes) node.kill();
  assertEquals(await stage.wait(backUp(client)), undefined);
});

Deno.test("each backup contains each message once, even while messages are in transit", async () => {
  for (let seed = 1; seed <= 2; seed++) assertEquals(await makeBackups(seed, () => {}), BACKUPS);
});

Deno.test("each backup contains each message once despite leader crashes and connection resets", async () => {
  let made = 0;
  for (let seed = 1; seed <= 4; seed++) {
    made += await makeBackups(seed, (stage) => {
      const node = stage.world.random.pick(stage.cluster.nodes);
      if (stage.world.random.chance(0.5)) return stage.reset(node.machine);
      node.kill();
      void stage.pass(300).then(() => node.start());
    });
  }
  assertEquals(made > 2 * BACKUPS, true, `${made} backups`);
});
