/**
 * The operations that add messages: publishes, requests, job batches and schedules.
 *
 * @module
 */

import type { Client } from "../../client/mod.ts";
import type { Operation, Run } from "./run.ts";

async function publish(run: Run, client: Client): Promise<void> {
  const [message, body] = run.message(run.target());
  const { queue, properties } = message;
  const options = { ...properties, ...run.choices.publishOptions() };
  const { create: _create, failWhenFull: _fails, ...topicOptions } = options;
  const outcome = await run.calls.make("publish", [queue, message.name, options], () => {
    return queue.startsWith("topic:")
      ? client.topic(queue.slice("topic:".length)).publish(body, topicOptions)
      : client.queue(queue).publish(body, options);
  });
  run.ledger.published(message, outcome);
}

async function publishBatch(run: Run, client: Client): Promise<void> {
  const queue = run.target();
  const drawn = Array.from({ length: run.random.integer(1, 5) }, () => run.message(queue));
  const messages = drawn.map(([{ properties }, body]) => ({ ...properties, body }));
  const options = run.choices.publishOptions();
  const shown = drawn.map(([{ name, properties }]) => ({ name, ...properties }));
  const outcome = await run.calls.make("publishBatch", [queue, shown, options], () => {
    return client.queue(queue).publishBatch(messages, options);
  });
  // After an error, some of the messages may be stored.
  if (!outcome.ok) return;
  for (const [i, [message]] of drawn.entries()) {
    run.ledger.published(message, { ok: true, value: outcome.value[i]! });
  }
}

async function publishNamed(run: Run, client: Client): Promise<void> {
  const [queue, name] = [run.target(), run.random.pick(["p1", "p2"])];
  const opened = await run.calls.make("producer", [queue, name], () => {
    return client.queue(queue).producer(name);
  });
  if (!opened.ok) return;
  const producer = opened.value;
  await Promise.all(Array.from({ length: run.random.integer(1, 3) }, async () => {
    const [message, body] = run.message(queue);
    const outcome = await run.calls.make(
      "producer.publish",
      [message.name, message.properties],
      () => {
        return producer.publish(body, message.properties);
      },
    );
    run.ledger.published(message, outcome);
  }));
  await run.calls.make("producer.close", [], () => producer.close());
}

/** A request expires with its timeout, so it is never owed. */
async function request(run: Run, client: Client): Promise<void> {
  const [{ queue, name }, body] = run.message(run.queue(), {});
  await run.calls.make("request", [queue, name], async () => {
    return (await client.queue(queue).request(body, { timeoutMs: 700 })).text();
  });
}

/** Creates a job batch, adds members, and usually seals it. */
async function runBatch(run: Run, client: Client): Promise<void> {
  const { random, calls, ledger } = run;
  const [completion, body] = run.message(run.queue(), {});
  const unique = random.pick([undefined, undefined, "b1"]);
  const onFailure = random.pick(["fail", "continue", "cancel"] as const);
  // Every batch expires within the run, so every completion job runs or is dead-lettered.
  const options = { unique, onFailure, expiresInMs: random.pick([1_000, 4_000]) };
  // A batch with a key may be replaced, which cancels its members and its completion job.
  const members = { mayDiscard: onFailure === "cancel" || unique !== undefined };
  completion.batch = { mayDiscard: unique !== undefined, isCompletion: true };
  completion.fansOut = false;
  const created = await calls.make(
    "createBatch",
    [completion.queue, completion.name, options],
    () => {
      return client.batches.create({ completion: { queue: completion.queue, body }, ...options });
    },
  );
  if (!created.ok || created.value.duplicate) return;
  const batch = created.value;
  ledger.published(completion, { ok: true, value: undefined });
  run.batches.push({ id: batch.id, members });
  await Promise.all(Array.from({ length: random.integer(0, 3) }, async () => {
    const [member, body] = run.message(run.queue());
    member.batch = members;
    const { queue, name, properties } = member;
    const outcome = await calls.make("batch.add", [batch.id, queue, name, properties], () => {
      return batch.add(queue, body, properties);
    });
    ledger.published(member, outcome);
  }));
  if (random.chance(0.8)) await calls.make("batch.seal", [batch.id], () => batch.seal());
}

async function useBatch(run: Run, client: Client): Promise<void> {
  if (run.batches.length === 0) return;
  const { id, members } = run.random.pick(run.batches);
  if (run.random.chance(0.3)) {
    await run.calls.make("batchMembers", [id], () => Array.fromAsync(client.batches.members(id)));
    return;
  }
  const method = run.random.pick(["status", "wait", "cancel"] as const);
  if (method === "cancel") members.mayDiscard = true;
  await run.calls.make(
    `batches.${method}`,
    [id],
    () => client.batches[method](id, { timeoutMs: 1_000 }),
  );
}

async function changeSchedule(run: Run, client: Client): Promise<void> {
  const { random, calls } = run;
  const [queue, id] = [run.target(), random.pick(["s1", "s2"])];
  const { schedules } = client.queue(queue);
  if (random.chance(0.4)) {
    const method = random.pick(["remove", "pause", "resume"] as const);
    await calls.make<unknown>(`schedules.${method}`, [queue, id], () => schedules[method](id));
    return;
  }
  const { key, routingKey, headers, priority, ttlMs, delayMs } = run.choices.properties(run.wallMs);
  const unique = random.pick([undefined, id]);
  const options = { everyMs: 1_000, key, routingKey, headers, priority, ttlMs, delayMs, unique };
  await calls.make("schedules.ensure", [queue, id, options], () => {
    return schedules.ensure(id, { ...options, body: "scheduled" });
  });
}

export const PUBLISHING: readonly Operation[] = [
  { weight: 25, share: 1, perform: publish },
  { weight: 6, share: 0.7, perform: publishBatch },
  { weight: 2, share: 0.4, perform: publishNamed },
  { weight: 2, share: 0.3, perform: request },
  { weight: 4, share: 0.5, perform: runBatch },
  { weight: 2, share: 0.5, perform: useBatch },
  { weight: 2, share: 0.4, perform: changeSchedule },
];
