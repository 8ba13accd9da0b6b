/**
 * The operations that change or inspect queues, topics, stored messages and the cluster.
 *
 * @module
 */

import type { Client } from "../../client/mod.ts";
import { type GivenSettings, queueSettings } from "../../format/settings.ts";
import { JOB_IDS, KEYS, QUEUES, TOPICS } from "./choices.ts";
import type { Operation, Run } from "./run.ts";

/** Creates the queues and topics of a run. */
export async function declare(run: Run, client: Client): Promise<void> {
  for (const name of QUEUES) {
    for (let probability = 0.6; !run.ledger.queue(name).isDeclared; probability *= 0.8) {
      const settings = run.choices.queueSettings(probability);
      const created = await run.calls.make("ensureQueue", [name, settings], () => {
        return client.ensureQueue(name, settings);
      });
      if (!created.ok) continue;
      run.ledger.queue(name).settings.add(queueSettings(settings));
      run.ledger.queue(name).isDeclared = true;
    }
  }
  if (!run.usesTopics) return;
  for (const name of TOPICS) await ensureTopic(run, client, name);
  for (let i = 0; i < 4; i++) await subscribe(run, client);
}

async function configure(
  run: Run,
  client: Client,
  method: "createQueue" | "editQueue",
  name: string,
  settings: GivenSettings,
): Promise<void> {
  const history = run.ledger.queue(name);
  history.settings.add(settings);
  const acceptLoss = method === "editQueue" && run.random.chance(0.7);
  const outcome = await run.calls.make(
    method,
    [name, settings, acceptLoss],
    () => client[method](name, { ...settings, ...acceptLoss && { acceptLoss } }),
  );
  if (!outcome.ok && !outcome.maybeApplied) history.settings.delete(settings);
}

function edit(run: Run, client: Client): Promise<void> {
  return configure(run, client, "editQueue", run.anyQueue(), run.choices.queueSettings(0.2));
}

function grow(run: Run, client: Client): Promise<void> {
  return configure(run, client, "editQueue", run.queue(), { partitions: run.random.integer(2, 5) });
}

async function recreate(run: Run, client: Client): Promise<void> {
  const name = run.anyQueue();
  const options = run.random.pick([{}, {}, { ifEmpty: true }, { ifUnused: true }]);
  const deleting = run.calls.make(
    "deleteQueue",
    [name, options],
    () => client.deleteQueue(name, options),
  );
  await run.ledger.during("delete", [name], deleting);
  if (run.random.chance(0.2)) return;
  await configure(run, client, "createQueue", name, run.choices.queueSettings(0.5));
}

async function move(run: Run, client: Client): Promise<void> {
  const queue = client.queue(run.anyQueue());
  // A move waits for messages in transit, which a full queue can block.
  const signal = run.calls.stopAfter(3_000);
  if (run.random.chance(0.2)) {
    await run.calls.make("cancelMove", [queue.name], () => queue.cancelMove({ signal }));
    return;
  }
  const shards = [run.random.below(run.stage.cluster.settings.shards)];
  await run.calls.make("move", [queue.name, shards], () => queue.move({ shards, signal }));
}

async function pause(run: Run, client: Client): Promise<void> {
  const queue = client.queue(run.queue());
  await run.calls.make("pause", [queue.name], () => queue.pause());
  await run.calls.sleep(run.random.magnitude(10, 1_000));
  await run.calls.make("resume", [queue.name], () => queue.resume());
}

async function coolDown(run: Run, client: Client): Promise<void> {
  const queue = client.queue(run.queue());
  const key = run.random.pick([undefined, ...KEYS]);
  const options = { key, forMs: run.random.magnitude(10, 1_000) };
  await run.calls.make("cooldown", [queue.name, options], () => queue.cooldown(options));
  await run.calls.make("cooldowns", [queue.name], () => queue.cooldowns());
  if (run.random.chance(0.5)) return;
  await run.calls.make("liftCooldowns", [queue.name, key], () => queue.liftCooldowns({ key }));
}

/** Sets a policy for a while. It supplies no setting that lets a queue discard messages. */
async function restrict({ random, calls }: Run, client: Client): Promise<void> {
  const policy = {
    pattern: random.pick(["*", ...QUEUES]),
    limits: random.pick([{}, { partitions: 2 }, { partitions: 1, backoffMaxMs: 1_000 }]),
    maxQueues: random.pick([0, 1, QUEUES.length]),
  };
  await calls.make("policies.set", [policy], () => client.policies.set("random", policy));
  await calls.sleep(random.magnitude(10, 1_000));
  // Dead letters may wait for the deletion, so it must succeed.
  const remove = () => calls.make("policies.delete", [], () => client.policies.delete("random"));
  while (!(await remove()).ok) await calls.sleep(100);
}

async function purge(run: Run, client: Client): Promise<void> {
  const { calls, ledger } = run;
  const queue = client.queue(run.anyQueue());
  if (run.random.chance(0.3)) {
    const purging = calls.make("purgeDeadLetters", [queue.name], () => queue.purgeDeadLetters());
    await ledger.during("purge", ledger.deadLetterQueuesOf(queue.name), purging);
    return;
  }
  const options = { leased: run.random.chance(0.5) };
  const purging = calls.make("purge", [queue.name, options], () => queue.purge(options));
  await ledger.during("purge", [queue.name], purging);
}

async function redrive(run: Run, client: Client): Promise<void> {
  const { random, calls, ledger } = run;
  const queue = client.queue(run.anyQueue());
  const options = {
    to: random.chance(0.3) ? run.queue() : undefined,
    limit: random.pick([1, 100]),
  };
  for (const source of ledger.deadLetterQueuesOf(queue.name)) {
    if (options.to !== undefined) ledger.queue(source).redriveTargets.add(options.to);
  }
  if (random.chance(0.5)) {
    await calls.make("redrive", [queue.name, options], () => queue.redriveDeadLetters(options));
    return;
  }
  const started = await calls.make("startRedrive", [queue.name, options], () => {
    return queue.startRedrive({ ...options, ratePerSecond: random.pick([undefined, 5]) });
  });
  if (!started.ok || random.chance(0.7)) return;
  await calls.make("cancelRedrive", [queue.name], () => queue.cancelRedrive(started.value.id));
}

async function replay(run: Run, client: Client): Promise<void> {
  const queue = client.queue(run.queue());
  await run.calls.make("replay", [queue.name], () => queue.replay({ since: run.wallMs - 2_000 }));
}

/** Calls one of some methods with the id of a recent message. */
function withId(
  ...methods: readonly (
    | "job"
    | "waitForJob"
    | "message"
    | "messageHistory"
    | "explain"
    | "promoteMessage"
    | "cancelJob"
    | "removeMessage"
  )[]
): Operation["perform"] {
  return async ({ random, calls, ledger }, client) => {
    const ids = [...ledger.messages.values()].flatMap(({ receipt }) => receipt?.id ?? []);
    if (ids.length === 0) return;
    const [id, method] = [random.pick(ids.slice(-20)), random.pick(methods)];
    if (method === "cancelJob" || method === "removeMessage") ledger.removedIds.add(id);
    await calls.make<unknown>(method, [id], () => client[method](id, { timeoutMs: 1_000 }));
  };
}

async function useCustomId(run: Run, client: Client): Promise<void> {
  const id = `${run.anyQueue()}/jobs/${run.random.pick(JOB_IDS)}`;
  const method = run.random.pick(["job", "waitForJob", "cancelJob"] as const);
  if (method === "cancelJob") run.ledger.removedIds.add(id);
  await run.calls.make<unknown>(method, [id], () => client[method](id, { timeoutMs: 500 }));
}

async function inspect(run: Run, client: Client): Promise<void> {
  const queue = client.queue(run.anyQueue());
  const readers: Record<string, () => Promise<unknown>> = {
    info: () => queue.info(),
    activity: () => queue.activity(),
    storage: () => queue.storage(),
    incoming: () => queue.incoming({ limit: 2 }),
    redrives: () => queue.redrives(),
    subscriptions: () => queue.subscriptions(),
    schedules: () => queue.schedules.list(),
    batches: () => client.batches.list(queue.name),
    explain: () => client.explain(queue.name),
    queueReports: () => client.queueReports(),
    listTopics: () => client.topics.list(),
    deadLetters: async () => (await queue.deadLetters()).length,
    peek: () => Array.fromAsync(queue.peek(), (message) => run.recognize(message)?.name),
  };
  const [name, read] = run.random.pick(Object.entries(readers));
  await run.calls.make(name, [queue.name], read);
}

async function ensureTopic(run: Run, client: Client, name: string): Promise<void> {
  const options = run.choices.topicOptions();
  if (options.autoDelete) run.ledger.queue(`topic:${name}`).settings.add({ autoDelete: true });
  await run.calls.make("ensureTopic", [name, options], () => client.topics.ensure(name, options));
}

async function subscribe(run: Run, client: Client): Promise<void> {
  const topic = client.topic(run.random.pick(TOPICS));
  const [target, filter, startMs] = [run.target(), run.choices.filter(), run.world.nowMs];
  const outcome = await run.calls.make("subscribe", [topic.name, target, filter], () => {
    return topic.subscribe(target, filter);
  });
  if (!outcome.ok) return;
  const confirmedMs = run.world.nowMs;
  run.ledger.subscriptions.push({ topic: topic.target, target, filter, startMs, confirmedMs });
}

async function changeTopic(run: Run, client: Client): Promise<unknown> {
  const { random, calls, ledger } = run;
  if (!run.usesTopics) return;
  if (random.chance(0.4) || ledger.subscriptions.length === 0) return await subscribe(run, client);
  const { topic, target, filter } = random.pick(ledger.subscriptions);
  const name = topic.slice("topic:".length);
  if (random.chance(0.4)) {
    const ending = calls.make("unsubscribe", [name, target, filter], () => {
      return client.topic(name).unsubscribe(target, filter);
    });
    return await ledger.during("unsubscribe", [topic], ending);
  }
  if (random.chance(0.4)) {
    const options = { force: random.chance(0.5) };
    const deleting = calls.make(
      "deleteTopic",
      [name, options],
      () => client.topics.delete(name, options),
    );
    await ledger.during("delete", [topic], deleting);
  }
  return await ensureTopic(run, client, name);
}

async function restartNode({ random, calls, stage }: Run): Promise<void> {
  const node = random.pick(stage.cluster.nodes);
  if (!node.alive) return;
  const fault = random.pick(["kill", "losePower"] as const);
  calls.note(`${fault} node ${node.id}`);
  node[fault]();
  await calls.sleep(random.magnitude(1, 500));
  node.start();
}

function breakConnections({ random, calls, stage, clients }: Run): Promise<void> {
  const { machine } = random.pick(clients);
  calls.note(`reset the connections of ${machine.name}`);
  stage.reset(machine);
  return Promise.resolve();
}

export const MANAGING: readonly Operation[] = [
  { weight: 3, share: 0.5, perform: edit },
  { weight: 1.5, share: 0.4, perform: grow },
  { weight: 1, share: 0.3, perform: recreate },
  { weight: 2, share: 0.5, perform: move },
  { weight: 1, share: 0.3, perform: pause },
  { weight: 1, share: 0.3, perform: coolDown },
  { weight: 1, share: 0.3, perform: restrict },
  { weight: 1, share: 0.3, perform: purge },
  { weight: 3, share: 0.6, perform: redrive },
  { weight: 2, share: 0.4, perform: replay },
  { weight: 3, share: 0.5, perform: withId("cancelJob", "removeMessage", "promoteMessage") },
  {
    weight: 3,
    share: 0.5,
    perform: withId("job", "waitForJob", "message", "messageHistory", "explain"),
  },
  { weight: 2, share: 0.4, perform: useCustomId },
  { weight: 3, share: 0.6, perform: inspect },
  { weight: 2, share: 0.5, perform: changeTopic },
  { weight: 1.5, share: 0.5, perform: restartNode },
  { weight: 3, share: 0.5, perform: breakConnections },
];
