/**
 * AMQP clients that reconnect while the sessions of their dead node still exist.
 *
 * @module
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { MethodOf } from "../../../server/ports/amqp/codec/mod.ts";
import type { SimulatedNode } from "../cluster.ts";
import { type AmqpClient, Disconnected } from "./amqp/amqp_client.ts";
import { AmqpStage } from "./amqp/amqp_stage.ts";

type Program = (client: AmqpClient) => Promise<unknown>;

const AUTO_DELETE = { autoDelete: true };

/** What programs do on every connection. Only one connection at a time can do each. */
const EXCLUSIVE: Readonly<Record<string, Program>> = {
  "exclusive queue": (client) => client.declareQueue("own", {}, { exclusive: true }),
  "exclusive consumer": async (client) =>
    await client.consume(await client.declareQueue("solo"), "tag", false, true),
  "exclusive consumer of an auto-delete queue": async (client) =>
    await client.consume(await client.declareQueue("auto", {}, AUTO_DELETE), "tag", false, true),
};

class Scene {
  readonly stage = new AmqpStage(1);
  readonly harness = this.stage.harness;

  /** The leader of shard 0, followed by the other nodes. */
  async start(): Promise<[SimulatedNode, SimulatedNode, SimulatedNode]> {
    await this.stage.start();
    const { nodes, raftChecker } = this.harness.cluster;
    const { leader } = raftChecker.shards(0).find(({ leading }) => leading)!.status();
    const [first, second] = nodes.filter(({ id }) => id !== leader);
    return [nodes.find(({ id }) => id === leader)!, first!, second!];
  }

  /** Runs programs at once, each on a new connection, and returns "ok" or the failure of each. */
  run(node: SimulatedNode, ...programs: readonly Program[]): Promise<string[]> {
    return this.harness.wait(Promise.all(programs.map(async (program) => {
      const { client, failures } = await this.stage.connect(node);
      await program(client).catch((error) => assert(error instanceof Disconnected, error));
      return failures[0] ?? "ok";
    })));
  }

  /** The reply codes of the `EXCLUSIVE` programs. */
  async claim(node: SimulatedNode): Promise<string> {
    const results = await this.run(node, ...Object.values(EXCLUSIVE));
    return results.map((result) => result.split(" ")[1] ?? result).join(" ");
  }
}

/** Collects the bodies that a client receives. */
function inboxOf(client: AmqpClient): string[] {
  const bodies: string[] = [];
  client.events = { ...client.events, received: ({ body }) => void bodies.push(body) };
  return bodies;
}

Deno.test("an AMQP client is not locked out by the sessions of its dead node", async (t) => {
  const scene = new Scene();
  const { harness, stage: { world } } = scene;
  const [leader, follower, other] = await scene.start();
  assertEquals(await scene.claim(follower), "ok ok ok");

  await t.step("a live owner is reported without a wait", async () => {
    const startMs = world.nowMs;
    assertEquals(await scene.claim(other), "405 403 403");
    assert(world.nowMs - startMs < 2_000);
  });

  await t.step("after a node is killed, and the new queue has no old messages", async () => {
    await scene.run(other, (client) => client.publish("", "own", "private"));
    follower.kill();
    assertEquals(await scene.claim(other), "ok ok ok");
    const { client: admin } = await harness.connect([leader, other], {});
    const { ready, leased } = await harness.wait(admin.queue("own").info());
    assertEquals([ready, leased], [0, 0]);
    await harness.wait(admin.close());
    follower.start();
    await harness.pass(2_000);
  });

  await t.step("a live owner keeps everything while its sessions change leaders", async () => {
    leader.kill();
    assertEquals(await scene.claim(follower), "405 403 403");
    leader.start();
    await harness.pass(2_000);
  });

  await t.step("after all nodes crash and restart", async () => {
    for (const node of harness.cluster.nodes) node.kill();
    await scene.stage.start();
    assertEquals(await scene.claim(other), "ok ok ok");
  });

  await t.step("after a power loss that the client detects by heartbeats", async () => {
    other.losePower();
    await harness.pass(5_000);
    assertEquals(await scene.claim(follower), "ok ok ok");
    other.start();
  });
  await harness.end();
});

Deno.test("the other consumers of a dead AMQP node do not block their successors", async (t) => {
  const scene = new Scene();
  const { harness } = scene;
  const [leader, doomed] = await scene.start();
  const single = { "x-single-active-consumer": true };
  const limited = { "x-delivery-limit": 1 };
  await scene.run(doomed, async (client) => {
    await client.declareQueue("own", {}, { exclusive: true });
    await client.consume(await client.declareQueue("solo"), "solo", false, true);
    const queues = { single, batched: limited, polled: limited, unused: {} };
    for (const [name, given] of Object.entries(queues)) {
      await client.consume(await client.declareQueue(name, given), name);
    }
    for (const name of ["kept", "expired"]) {
      await client.consume(await client.declareQueue(name, {}, AUTO_DELETE), name);
    }
    for (const name of ["single", "batched", "polled"]) {
      for (const body of ["a", "b", "c"]) await client.publish("", name, body);
    }
  });
  doomed.kill();
  const inboxes: Record<string, string[]> = {};
  const consume = async (client: AmqpClient, name: string): Promise<void> => {
    inboxes[name] = inboxOf(client);
    await client.consume(name, "tag");
  };
  const [shared, deleted, expired, ...others] = await scene.run(
    leader,
    (client) => consume(client, "solo"),
    (client) => {
      const conditions = { ifUnused: true, ifEmpty: false };
      return client.call({ kind: "queue.delete", queue: "unused", ...conditions, noWait: false });
    },
    async (client) => {
      await client.declareQueue("expired", {}, AUTO_DELETE);
      await client.declareQueue("own", {}, { exclusive: true });
      await scene.stage.sleep(2_000);
      await consume(client, "expired");
    },
    async (client) => {
      await client.publish("", await client.declareQueue("kept", {}, AUTO_DELETE), "meanwhile");
      await consume(client, "kept");
    },
    (client) => consume(client, "single"),
    (client) => consume(client, "batched"),
  );
  await harness.pass(1_000);
  assertEquals(others, ["ok", "ok", "ok"]);

  await t.step("a shared consumer and an if-unused deletion wait for the session", () => {
    assertEquals([shared, deleted], ["ok", "ok"]);
  });

  await t.step("a single active consumer gets the messages in order", () => {
    assertEquals(inboxes.single, ["a", "b", "c"]);
  });

  await t.step("an auto-delete queue survives if it is consumed in time", () => {
    assert(scene.stage.catalog.includes("kept"));
    assertEquals(inboxes.kept, ["meanwhile"]);
  });

  await t.step("an auto-delete queue that expires after its declaration gives 320, not 404", () => {
    assertMatch(expired!, /^connection.close 320 .*declare it again/);
  });

  await t.step("messages on their last attempt fill the prefetch, and can be polled", async () => {
    assertEquals(inboxes.batched, ["a", "b", "c"]);
    const get: MethodOf<"basic.get"> = { kind: "basic.get", queue: "polled", noAck: false };
    let polled: string[] = [];
    await scene.run(leader, async (client) => {
      polled = inboxOf(client);
      for (let count = 0; count < 3; count++) await client.call(get);
    });
    assertEquals(polled, ["a", "b", "c"]);
  });
  doomed.start();
  await harness.end();
});

Deno.test("a reconnecting AMQP client can bind the auto-delete exchange of its old session", async () => {
  const scene = new Scene();
  const [leader, doomed] = await scene.start();
  const subscribe: Program = async (client) => {
    await client.declareExchange("events", "fanout", true);
    await client.bind(await client.declareQueue("own", {}, { exclusive: true }), "events");
  };
  assertEquals(await scene.run(doomed, subscribe), ["ok"]);
  doomed.kill();
  assertEquals(await scene.run(leader, subscribe), ["ok"]);
  doomed.start();
  await scene.harness.end();
});
