/**
 * Runs every client call as users with a single permission. `cli/commands/permissions_test.ts` does
 * the same for commands.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import {
  Client,
  ClusterAdmin,
  ErrorCode,
  FlowMQError,
  type JobBatch,
  Queue,
  RequestTimeoutError,
  Schedules,
  type Topic,
  Topics,
  Users,
} from "../../mod.ts";
import { type Verb, VERBS } from "../../format/rules/permissions.ts";
import { insertNumbers, openSqlite } from "../outbox/databases.ts";
import { addFormerNode } from "./former_node.ts";
import { grantUntilAllowed } from "./named_permissions.ts";
import { TestCluster } from "./test_cluster.ts";
import { makeUsedQueue, USED_QUEUE } from "./used_queue.ts";

/** Every non-admin permission. Any one of them makes a queue visible. */
const ALL = [...VERBS];

/**
 * A call on a queue, or on a user of the same name, and the non-admin permissions that allow it.
 */
type Row = readonly [
  call: (queue: Queue, client: Client, admin: Client) => unknown,
  ...verbs: Verb[],
];

/** A call on a topic that the admin has created. */
function onTopic(call: (topic: Topic, client: Client) => unknown): Row[0] {
  return async ({ name }, client, admin) => {
    await admin.topics.ensure(name);
    await call(client.topic(name), client);
  };
}

const WHO_MAY: Readonly<Record<string, Row>> = {
  "Client.ensureQueue": [({ name }, client) => client.ensureQueue(name, USED_QUEUE), ...ALL],
  "Client.createQueue": [({ name }, client) => client.createQueue(name, USED_QUEUE), ...ALL],
  "Client.editQueue": [({ name }, client) => client.editQueue(name, { leaseMs: 500 }), "manage"],
  "Client.deleteQueue": [({ name }, client) => client.deleteQueue(name), "manage"],
  "Client.queues": [(_, client) => client.queues(), ...ALL],
  "Client.queueReports": [(_, client) => client.queueReports(), ...ALL],
  "Topics.list": [(_, client) => client.topics.list(), ...ALL],
  "Queue.subscriptions": [(queue) => queue.subscriptions(), ...ALL],
  "Topics.create": [({ name }, client) => client.topics.create(name), "manage"],
  "Topics.ensure": [onTopic(({ name }, client) => client.topics.ensure(name)), ...ALL],
  "Topics.edit": [
    onTopic(({ name }, client) => client.topics.edit(name, { autoDelete: true })),
    "manage",
  ],
  "Topics.delete": [onTopic(({ name }, client) => client.topics.delete(name)), "manage"],
  "Client.topic": [onTopic((topic) => topic.publish("x")), "publish"],
  "Client.trend": [({ name }, client) => client.trend(name), ...ALL],
  "Client.whoAmI": [(_, client) => client.whoAmI(), ...ALL],
  // With one shard there is nothing to move, so this needs no admin permission.
  "ClusterAdmin.spreadQueues": [(_, client) => client.cluster.spreadQueues(), ...ALL],
  "ClusterAdmin.metadata": [(_, client) => client.cluster.metadata(), ...ALL],
  "ClusterAdmin.nodeStatus": [(_, client) => client.cluster.nodeStatus(), "monitor"],
  "ClusterAdmin.connections": [(_, client) => client.cluster.connections(), "monitor"],
  // Only a permitted request learns that there is no such connection.
  "ClusterAdmin.closeConnection": [
    (_, client) =>
      client.cluster.closeConnection("1-0-a-1").catch((error) => {
        if (error.code !== ErrorCode.connectionNotFound) throw error;
      }),
  ],
  "ClusterAdmin.edit": [(_, client) => client.cluster.edit({ shards: 1 })],
  "ClusterAdmin.removeProducers": [(_, client) => client.cluster.removeProducers({ user: "gone" })],
  "ClusterAdmin.finishUpgrade": [(_, client) => client.cluster.finishUpgrade()],
  "ClusterAdmin.nodes": [(_, client) => client.cluster.nodes(), "monitor"],
  // Node 2 has already left, so the removal succeeds and changes nothing.
  "ClusterAdmin.removeNode": [(_, client) => client.cluster.removeNode(2)],
  "ClusterAdmin.drainNode": [(_, client) => client.cluster.drainNode(1, { end: true })],
  "ClusterAdmin.compareReplicas": [(_, client) => client.cluster.compareReplicas()],
  "Client.message": [({ name }, client) => client.message(`${name}/0/0`), "consume"],
  "Client.messageHistory": [({ name }, client) => client.messageHistory(`${name}/0/0`), "consume"],
  "Client.promoteMessage": [({ name }, client) => client.promoteMessage(`${name}/0/0`), "manage"],
  "Client.cancelJob": [({ name }, client) => client.cancelJob(`${name}/0/0`), "cancel", "manage"],
  "Client.job": [
    ({ name }, client) => withoutRecords(client.job(`${name}/0/0`)),
    "publish",
    "consume",
  ],
  "Client.waitForJob": [
    ({ name }, client) => withoutRecords(client.waitForJob(`${name}/0/0`)),
    "publish",
    "consume",
  ],
  "Client.removeMessage": [
    ({ name }, client) => client.removeMessage(`${name}/0/0`),
    "cancel",
    "manage",
  ],
  "Client.explain": [({ name }, client) => client.explain(name), ...ALL],
  "JobBatches.create": [
    ({ name }, client) => client.batches.create({ completion: { queue: name } }),
    "publish",
  ],
  "JobBatches.open": [
    onBatch(({ ticket }, client) => client.batches.open(ticket).seal({ count: 0 })),
    "publish",
  ],
  "JobBatches.status": [onBatch(({ id }, client) => client.batches.status(id)), ...ALL],
  "JobBatches.list": [({ name }, client) => client.batches.list(name), ...ALL],
  "JobBatches.members": [
    onBatch(({ id }, client) => Array.fromAsync(client.batches.members(id))),
    "publish",
    "consume",
  ],
  "JobBatches.wait": [
    onBatch(async (batch, client) => {
      await batch.seal();
      await client.batches.wait(batch.id);
    }),
    ...ALL,
  ],
  "JobBatches.cancel": [
    onBatch(({ id }, client) => client.batches.cancel(id)),
    "publish",
    "cancel",
    "manage",
  ],
  "Client.relay": [async ({ name }, client) => {
    using db = openSqlite();
    await insertNumbers(db, name, [1, 1]);
    const errors: unknown[] = [];
    const onError = (error: unknown) => errors.push(error);
    const relay = client.relay({ dialect: "sqlite", query: db.query, drain: true, onError });
    if ((await relay).published === 0) throw errors[0];
  }, "publish"],

  "Queue.publish": [(queue) => queue.publish("hello"), "publish"],
  "Queue.publishBatch": [(queue) => queue.publishBatch([{ body: "hello" }]), "publish"],
  "Queue.producer": [async (queue) => {
    await using producer = await queue.producer("importer");
    await producer.publish("hello");
  }, "publish"],
  "Queue.consume": [async (queue) => {
    await using consumer = queue.consume();
    await (await consumer.next()).value!.ack();
  }, "consume"],
  "Queue.receive": [(queue) => queue.receive(), "consume"],
  "Queue.settle": [async (queue, _, admin) => {
    const { partitions } = (await admin.queues()).find(({ name }) => name === queue.name)!;
    await queue.settle([{ leaseId: `${partitions[0]!.id}.0.1`, operation: "ack" }]);
  }, "consume"],
  "Queue.job": [(queue) => withoutRecords(queue.job(`${queue.name}/0/0`)), "publish", "consume"],
  "Queue.waitForJob": [
    (queue) => withoutRecords(queue.waitForJob(`${queue.name}/0/0`)),
    "publish",
    "consume",
  ],
  "Queue.progress": [async (queue, _, admin) => {
    const { partitions } = (await admin.queues()).find(({ name }) => name === queue.name)!;
    await withoutRecords(queue.progress(`${partitions[0]!.id}.0.1`, 50));
  }, "consume"],
  "Queue.saveCheckpoint": [async (queue, _, admin) => {
    const { partitions } = (await admin.queues()).find(({ name }) => name === queue.name)!;
    await queue.saveCheckpoint(`${partitions[0]!.id}.0.1`, 50);
  }, "consume"],
  "Queue.cancelJob": [(queue) => queue.cancelJob(`${queue.name}/0/0`), "cancel", "manage"],
  "Queue.cooldown": [(queue) => queue.cooldown({ forMs: 0 }), "consume", "manage"],
  "Queue.cooldowns": [(queue) => queue.cooldowns(), ...ALL],
  "Queue.liftCooldowns": [(queue) => queue.liftCooldowns(), "manage"],
  "Queue.request": [async (queue) => {
    // No worker replies, so a timeout means that the request was permitted.
    await queue.request("hello", { timeoutMs: 500 }).catch((error) => {
      if (!(error instanceof RequestTimeoutError)) throw error;
    });
  }, "publish"],
  "Queue.writable": [async (queue) => {
    const writer = queue.writable().getWriter();
    // `closed` rejects with the same error as the write, and must not go unhandled.
    writer.closed.catch(() => {});
    await writer.write("hello");
    await writer.close().catch(() => writer.closed);
  }, "publish"],
  "Queue.work": [async (queue) => {
    const stop = new AbortController();
    await queue.work(() => stop.abort(), { signal: stop.signal });
    await queue.work(() => {}, { drain: true });
  }, "consume"],
  // It only wraps the handler in a span, and sends no request.
  "Queue.trace": [(queue) => queue.trace([], () => {}), ...ALL],
  "Queue.peek": [(queue) => queue.peek().next(), "consume"],
  "Queue.jobs": [(queue) => queue.jobs({ state: "waiting" }).next(), "consume"],
  "Queue.jobPage": [(queue) => queue.jobPage({ state: "failed" }), "consume"],
  "Queue.deadLetters": [(queue) => queue.deadLetters(), "consume"],
  // Publishing the dead letters needs another permission. Without it they stay, and the report
  // gives the reason.
  "Queue.redriveDeadLetters": [(queue) => queue.redriveDeadLetters(), "consume"],
  "Queue.startRedrive": [(queue) => queue.startRedrive()],
  "Queue.redrives": [(queue) => queue.redrives(), "consume", "manage"],
  "Queue.cancelRedrive": [
    async (queue, client) => {
      // No redrive has this ID, so "not found" is the expected error.
      await queue.cancelRedrive("x").catch((error) => {
        if (error.code !== ErrorCode.redriveNotFound) throw error;
      });
      await client.queue(queue.name).redrives();
    },
    "consume",
    "manage",
  ],
  "Queue.incoming": [(queue) => queue.incoming(), "consume"],
  "Queue.purgeDeadLetters": [(queue) => queue.purgeDeadLetters(), "manage"],
  "Queue.activity": [(queue) => queue.activity(), ...ALL],
  "Queue.info": [(queue) => queue.info(), ...ALL],
  "Queue.storage": [(queue) => queue.storage(), ...ALL],
  "Queue.pause": [(queue) => queue.pause(), "manage"],
  "Queue.resume": [(queue) => queue.resume(), "manage"],
  "Queue.move": [(queue) => queue.move(), "manage"],
  "Queue.cancelMove": [(queue) => queue.cancelMove(), "manage"],
  "Queue.purge": [(queue) => queue.purge(), "manage"],
  "Queue.replay": [(queue) => queue.replay({ since: 0 }), "manage"],

  "Schedules.add": [({ schedules }) => schedules.add({ id: "x", everyMs: 1_000 }), "publish"],
  "Schedules.ensure": [
    ({ schedules }) => schedules.ensure("x", { everyMs: 2_000 }),
    "publish",
  ],
  "Schedules.list": [({ schedules }) => schedules.list(), ...ALL],
  "Schedules.pause": [({ schedules }) => schedules.pause("daily"), "publish", "manage"],
  "Schedules.resume": [({ schedules }) => schedules.resume("daily"), "publish", "manage"],
  "Schedules.remove": [({ schedules }) => schedules.remove("daily"), "publish", "manage"],

  "Policies.set": [(_, { policies }) => policies.set("all", { pattern: "*" })],
  "Policies.delete": [(_, { policies }) => policies.delete("all")],
  "Policies.list": [({ name }, { policies }) => policies.list({ queue: name }), ...ALL],
  // A policy that the user may not see is reported as missing, not denied.
  "Policies.info": [(_, { policies }) =>
    policies.info("missing").catch((error) => {
      if (error.code !== ErrorCode.policyNotFound) throw error;
    }), ...ALL],

  "Users.list": [(_, { users }) => users.list()],
  "Users.add": [({ name }, { users }) => users.add(`${name}-new`, ["monitor"])],
  "Users.edit": [({ name }, { users }) => users.edit(name, ["consume"])],
  "Users.setLimits": [({ name }, { users }) => users.setLimits(name, { maxChannels: 9 })],
  "Users.remove": [({ name }, { users }) => users.remove(name)],
  "Users.addToken": [({ name }, { users }) => users.addToken(name)],
  "Users.setPassword": [({ name }, { users }) => users.setPassword(name, `md5:${"A".repeat(27)}=`)],
  "Users.removeToken": [async ({ name }, { users }) => {
    const { user } = await users.addToken(name);
    await users.removeToken(name, user.tokens[0]!.hash);
  }],
};

/** A call on a batch that the admin has created, with its completion job in the queue. */
function onBatch(call: (batch: JobBatch, client: Client) => unknown): Row[0] {
  return async ({ name }, client, admin) =>
    call(await admin.batches.create({ completion: { queue: name } }), client);
}

/** The queues keep no job records, and only a permitted request learns that. */
async function withoutRecords(call: Promise<unknown>): Promise<void> {
  await call.catch((error) => {
    if (error.code !== ErrorCode.noJobRecords) throw error;
  });
}

/** Members that need no permission, because they send no request to the cluster. */
const OTHERS = /\.(constructor|close|queue|prepare|schedules|liveReports)$/;

Deno.test("each call succeeds with its permission and fails without it", async () => {
  await using cluster = await TestCluster.start(1);
  await using stranger = await cluster.connect();
  const { token } = await stranger.users.add("admin", ["admin"]);
  await using stack = new AsyncDisposableStack();
  const logIn = async (token: string) => stack.use(await cluster.connect(1, "test", { token }));
  const admin = await logIn(token);
  await addFormerNode(admin);
  const clients = new Map<Verb, Client>([["admin", admin]]);
  for (const verb of VERBS.filter((verb) => verb !== "admin")) {
    const { token } = await admin.users.add(verb, [`${verb}=q*`, `${verb}=topic:q*`]);
    clients.set(verb, await logIn(token));
  }

  let queues = 0;
  const found: Record<string, Verb[]> = {};
  for (const [name, [call]] of Object.entries(WHO_MAY)) {
    const may = await Promise.all(VERBS.map(async (verb) => {
      const client = clients.get(verb)!;
      const queue = client.queue(`q${++queues}`);
      await makeUsedQueue(admin, queue.name);
      if (name.startsWith("Users.")) await admin.users.add(queue.name, ["monitor"]);
      try {
        await call(queue, client, admin);
        return true;
      } catch (error) {
        if (error instanceof FlowMQError && error.code === ErrorCode.permissionDenied) return false;
        throw error;
      }
    }));
    found[name] = VERBS.filter((_, i) => may[i]);
  }
  const wanted = Object.entries(WHO_MAY)
    .map((
      [name, [, ...may]],
    ) => [name, VERBS.filter((verb) => verb === "admin" || may.includes(verb))]);
  assertEquals(found, Object.fromEntries(wanted));
});

Deno.test("granting the permission that a denial names allows each call", async () => {
  await using cluster = await TestCluster.start(1);
  await using stranger = await cluster.connect();
  const { token } = await stranger.users.add("admin", ["admin"]);
  await using admin = await cluster.connect(1, "test", { token });
  await addFormerNode(admin);
  await Promise.all(
    Object.entries(WHO_MAY).map(async ([what, [call]], index) => {
      const name = `q${index}`;
      await makeUsedQueue(admin, name);
      if (what.startsWith("Users.")) await admin.users.add(name, ["monitor"]);
      await grantUntilAllowed(admin, what, async (token) => {
        await using client = await cluster.connect(1, "test", { token });
        try {
          return void await call(client.queue(name), client, admin);
        } catch (error) {
          if (
            !(error instanceof FlowMQError && error.code === ErrorCode.permissionDenied)
          ) throw error;
          return error.message;
        }
      });
    }),
  );
});

Deno.test("the permission table covers every client call", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const calls = [
    ...[Client, ClusterAdmin, Queue, Schedules, Topics, Users].flatMap(({ name, prototype }) =>
      Object.getOwnPropertyNames(prototype).map((call) => `${name}.${call}`)
    ),
    ...Object.keys(client.batches).map((call) => `JobBatches.${call}`),
  ];
  assertEquals(calls.filter((call) => !(call in WHO_MAY || OTHERS.test(call))), []);
});
