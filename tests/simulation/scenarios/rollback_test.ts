/**
 * Scenario tests for disks that are restored from a snapshot while another node is down.
 *
 * The checkers would rightly report these losses, so the nodes are unwatched copies.
 *
 * @module
 */

import { assert, assertEquals, assertInstanceOf, assertMatch } from "@std/assert";
import { recoverNode } from "../../../server/broker/recovery/recover_node.ts";
import { planRecovery } from "../../../server/broker/recovery/recovery_plan.ts";
import { inspectSurvivor } from "../../../server/broker/recovery/survivor.ts";
import { DivergedNodeError } from "../../../server/broker/replication/divergence.ts";
import type { Client } from "../../../client/mod.ts";
import { healthOf } from "../../../lib/health/cluster_health.ts";
import { findingsOf } from "../../../lib/health/findings.ts";
import { Clone } from "../identity_faults.ts";
import { Random } from "../world/random.ts";
import { EPOCH_MS } from "../world/world.ts";
import { backUp } from "./disks.ts";
import { ScenarioHarness, type ScenarioOptions } from "./harness.ts";

const COUNT = 50;

class Stage {
  readonly harness: ScenarioHarness;
  nodes: Clone[] = [];

  private constructor(harness: ScenarioHarness) {
    this.harness = harness;
  }

  /** Starts a cluster with an empty queue. */
  static async start(options: ScenarioOptions = {}): Promise<Stage> {
    const harness = new ScenarioHarness(1, options);
    const stage = new Stage(harness);
    const { cluster } = harness;
    await harness.start();
    const { client } = await harness.connect(cluster.nodes, {});
    await harness.wait(client.createQueue("queue"));
    await harness.wait(client.close());
    await harness.pass(2_000);
    for (const node of cluster.nodes) node.kill();
    stage.nodes = cluster.nodes.map((one) =>
      new Clone(cluster, one, one.machine, new Random(one.id))
    );
    stage.start(...stage.nodes);
    await stage.elected();
    await harness.pass(500);
    return stage;
  }

  start(...nodes: Clone[]): void {
    for (const node of nodes) node.start(this.nodes.map(({ member }) => member));
  }

  get leader(): Clone | undefined {
    return this.nodes.find(({ node }) => node?.status().shards[0]?.role === "leader");
  }

  /** Returns the leader, and then the other nodes. */
  async elected(): Promise<[Clone, Clone, Clone]> {
    await this.harness.until(() => this.leader !== undefined);
    return [this.leader, ...this.nodes.filter((node) => node !== this.leader)] as [
      Clone,
      Clone,
      Clone,
    ];
  }

  async connect(): Promise<Client> {
    return (await this.harness.connect(this.harness.cluster.nodes, {}, 7410)).client;
  }

  async publish(client: Client, body: string, count = COUNT, queue = "queue"): Promise<void> {
    for (let i = 0; i < count; i++) await this.harness.wait(client.queue(queue).publish(body));
  }

  /** Publishes with a client that leaves afterward, so that it is no witness. */
  async publishAndLeave(body: string, count = COUNT): Promise<void> {
    const client = await this.connect();
    await this.publish(client, body, count);
    await this.harness.wait(client.close());
    await this.harness.pass(200);
  }

  async countOf(body: string): Promise<number> {
    const client = await this.connect();
    const messages = await this.harness.wait(
      Array.fromAsync(client.queue("queue").peek()),
    );
    await this.harness.wait(client.close());
    return messages.filter((one) => new TextDecoder().decode(one.body) === body).length;
  }

  get health() {
    return healthOf(this.nodes.map(({ node, member: { id } }) => {
      const isUp = node !== undefined;
      return {
        id,
        address: null,
        status: node?.status(),
        isReachable: isUp,
        refusal: undefined,
      };
    }));
  }

  get findings(): string[] {
    return findingsOf(this.health, 0).map(({ kind }) => kind);
  }

  async recover({ disk }: Clone): Promise<void> {
    const survivor = inspectSurvivor(disk, "data");
    const clock = { now: () => EPOCH_MS + this.harness.world.nowMs };
    const runtime = { files: disk, clock, random: () => 0.5, processId: 1 };
    await this.harness.wait(recoverNode(runtime, "data", survivor, planRecovery([survivor])));
  }

  /**
   * Confirms messages while one node is down, and then rolls back one of the two that have them.
   * Only `witness` is left running.
   */
  async rollBack(down: "leader" | "follower", restored: "leader" | "follower") {
    const [first, second] = await this.elected();
    const lagging = down === "leader" ? first : second;
    const backups = new Map(this.nodes.map((node) => [node, backUp(node)]));
    lagging.kill();
    await this.publishAndLeave("confirmed");
    const [leader, follower] = (await this.elected()).filter((node) => node !== lagging);
    const [rolledBack, witness] = restored === "leader"
      ? [leader!, follower!]
      : [follower!, leader!];
    rolledBack.restore(backups.get(rolledBack)!);
    return { lagging, rolledBack, witness };
  }
}

const ROLES = ["leader", "follower"] as const;

for (const down of ROLES) {
  for (const restored of ROLES) {
    const order = `the ${down} is down and the ${restored} is rolled back`;

    Deno.test(`a running witness prevents the loss when ${order}`, async () => {
      const stage = await Stage.start();
      const { lagging, rolledBack } = await stage.rollBack(down, restored);
      await stage.harness.pass(3_000);
      stage.start(lagging, rolledBack);
      assertEquals(await stage.countOf("confirmed"), COUNT);
    });

    for (const laterCount of [1, 2 * COUNT]) {
      Deno.test(`a witness that returns after ${laterCount} more messages keeps its data when ${order}`, async () => {
        const stage = await Stage.start();
        const { lagging, rolledBack, witness } = await stage.rollBack(down, restored);
        witness.kill();
        stage.start(lagging, rolledBack);
        await stage.publishAndLeave("later", laterCount);
        stage.start(witness);
        await stage.harness.until(() => witness.failure !== undefined);
        assertInstanceOf(witness.failure, DivergedNodeError);
        await stage.harness.pass(500);

        for (const node of [lagging, rolledBack]) node.kill();
        stage.start(lagging, rolledBack);
        assertEquals(await stage.countOf("later"), laterCount);
        assert(stage.findings.includes("dataLoss"), "the alert survives a restart");

        for (const node of [lagging, rolledBack]) node.kill();
        await stage.recover(witness);
        witness.start();
        assertEquals(await stage.countOf("confirmed"), COUNT);
        assertEquals(stage.findings.includes("dataLoss"), false);
      });
    }
  }
}

Deno.test("a snapshot of a reused term does not overwrite a witness", async () => {
  const storage = { segmentBytesMax: 100_000, reserveBytes: 0 };
  const stage = await Stage.start({ storage, limits: { snapshotBytes: 20_000 } });
  const { lagging, rolledBack, witness } = await stage.rollBack("leader", "follower");
  witness.kill();
  stage.start(lagging, rolledBack);
  const client = await stage.connect();
  for (let i = 0; i < 100; i++) {
    await stage.publish(client, "x".repeat(10_000), 1, "later");
    await stage.harness.wait(client.queue("later").purge());
  }
  await stage.harness.pass(5_000);
  stage.start(witness);
  await stage.harness.until(() => witness.failure !== undefined);
  assertInstanceOf(witness.failure, DivergedNodeError);
});

Deno.test("the alert about lost entries ends when the witness is replaced", async () => {
  const stage = await Stage.start();
  const { lagging, rolledBack, witness } = await stage.rollBack("follower", "follower");
  witness.kill();
  stage.start(lagging, rolledBack);
  await stage.publishAndLeave("later", 1);
  stage.start(witness);
  await stage.harness.until(() => stage.findings.includes("dataLoss"));
  witness.restore(new Map());
  stage.start(witness);
  await stage.harness.until(() => stage.health.isHealthy);
  assertEquals(stage.findings, []);
});

Deno.test("a running witness prevents the loss when both other nodes are rolled back", async () => {
  const stage = await Stage.start();
  const [leader, follower] = await stage.elected();
  const backups = [leader, follower].map((node) => [node, backUp(node)] as const);
  await stage.publishAndLeave("confirmed");
  for (const [node, files] of backups) node.restore(files);
  await stage.harness.pass(3_000);
  stage.start(leader, follower);
  assertEquals(await stage.countOf("confirmed"), COUNT);
});

for (const ending of ["the witness returns", "it is recovered"]) {
  Deno.test(`a lagging node that has heard of a commit elects no leader until ${ending}`, async () => {
    const stage = await Stage.start();
    const { lagging, rolledBack, witness } = await stage.rollBack("follower", "follower");
    await stage.harness.pass(3_000);
    stage.start(lagging);
    await stage.harness.until(() => lagging.node?.status().shards[0]?.missingIndex !== undefined);
    witness.kill();
    await stage.harness.pass(500);
    lagging.kill();
    stage.start(lagging, rolledBack);
    await stage.harness.pass(5_000);
    assertEquals(stage.leader, undefined);
    assert(stage.findings.includes("commitMissing"));
    if (ending === "the witness returns") {
      stage.start(witness);
      return assertEquals(await stage.countOf("confirmed"), COUNT);
    }
    for (const node of [lagging, rolledBack]) node.kill();
    await stage.recover(lagging);
    lagging.start();
    assertEquals(await stage.countOf("confirmed"), 0);
  });
}

Deno.test("an idle client fails one publish after a rollback", async () => {
  const stage = await Stage.start({ nodes: 1 });
  const [node] = await stage.elected();
  const client = await stage.connect();
  await stage.publish(client, "kept", 1);
  const files = backUp(node);
  await stage.publish(client, "confirmed");
  node.restore(files);
  stage.start(node);
  await stage.harness.until(
    () => stage.findings.includes("dataLossReported"),
  );
  const failing = client.queue("queue").publish("next").catch((error) => error.message);
  assertMatch(String(await stage.harness.wait(failing)), /has lost data that it had confirmed/);
  await stage.publish(client, "later", 1);
  assertEquals([await stage.countOf("next"), await stage.countOf("later")], [0, 1]);
});

Deno.test("a client notices that a single node was rolled back, and the node only warns", async () => {
  const stage = await Stage.start({ nodes: 1 });
  const [node] = await stage.elected();
  const client = await stage.connect();
  await stage.publish(client, "kept", 1);
  const files = backUp(node);
  await stage.publish(client, "confirmed");
  node.restore(files);
  stage.start(node);
  const failing = client.queue("queue").publish("in flight").catch((error) => error.message);
  assertMatch(String(await stage.harness.wait(failing)), /has lost data that it had confirmed/);
  await stage.publish(client, "later", 1);
  await stage.harness.wait(node.stop());
  stage.start(node);
  assertEquals(await stage.countOf("later"), 1);
  assertEquals([stage.findings, stage.health.isHealthy], [["dataLossReported"], true]);
  node.machine.wallOffsetMs += 25 * 3_600_000;
  assertEquals(stage.findings.includes("dataLossReported"), false);
});

for (const tail of ["a committed", "an uncommitted"]) {
  Deno.test(`both sides keep their data if the witness has a later term and ${tail} last entry`, async () => {
    const stage = await Stage.start();
    const { harness } = stage;
    const [lagging, ...others] = await stage.elected();
    const backups = new Map(others.map((node) => [node, backUp(node)]));
    lagging.kill();
    for (let restarts = 0; restarts < 3; restarts++) {
      for (const node of others) node.kill();
      stage.start(...others);
      await stage.elected();
    }
    const client = await stage.connect();
    await stage.publish(client, "confirmed", 5);
    const [witness] = await stage.elected();
    const rolledBack = others.find((node) => node !== witness)!;
    await harness.pass(200);
    rolledBack.restore(backups.get(rolledBack)!);
    if (tail === "an uncommitted") client.queue("queue").publish("unconfirmed").catch(() => {});
    await harness.pass(50);
    witness.kill();
    await harness.wait(client.close({ timeoutMs: 0 }));
    stage.start(lagging, rolledBack);
    await stage.publishAndLeave("later");

    stage.start(witness);
    await harness.until(() => stage.findings.includes("dataLoss"));
    await harness.until(() => [lagging, rolledBack].every(({ failure }) => failure !== undefined));
    witness.kill();
    for (
      const [node, body, count] of [
        [witness, "confirmed", 5],
        [lagging, "later", COUNT],
        [rolledBack, "later", COUNT],
      ] as const
    ) {
      if (node !== witness) assertInstanceOf(node.failure, DivergedNodeError);
      await stage.recover(node);
      node.start();
      assertEquals(await stage.countOf(body), count);
      node.kill();
    }
  });
}
