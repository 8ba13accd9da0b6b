import { assert, assertEquals, assertInstanceOf, assertRejects } from "@std/assert";
import { ErrorCode, partitionOfKey } from "../../lib/wire/mod.ts";
import { outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { queueSettings } from "../../format/settings.ts";
import { errorReply, type ReceivedPublish, takeInOrder } from "../_server_testing.ts";
import { FakeNetwork, startClient } from "../_testing.ts";
import {
  ClientClosedError,
  FlowMQError,
  MessageTooLargeError,
  QueueNotFoundError,
  RequestTimeoutError,
} from "../common/errors.ts";

Deno.test("publish() creates the queue on first use and returns a receipt", async () => {
  const network = new FakeNetwork(1);
  const client = await network.connect();
  const receipt = await client.queue("orders").publish("one", { key: "k", headers: { a: "b" } });
  assertEquals(receipt, {
    id: "orders/0/0",
    partition: 0,
    offset: 0,
    term: 3,
    index: 100,
    duplicate: false,
  });
  assertEquals(network.servers[0]!.requestsOf("createQueue").length, 1);
  assertEquals(network.queues.get("orders")!.settings, queueSettings());
  await client.close();
  assertEquals(network.clock.timerCount, 0);
});

Deno.test("publish() with create: false rejects for an unknown queue", async () => {
  const network = new FakeNetwork(1);
  const client = await network.connect();
  await assertRejects(
    () => client.queue("missing").publish("one", { create: false }),
    QueueNotFoundError,
  );
  // A cluster can forbid the automatic creation of queues on publish.
  network.servers[0]!.behavior.createQueue = () =>
    errorReply(ErrorCode.queueNotFound, "no such queue");
  await assertRejects(() => client.queue("missing").publish("one"), QueueNotFoundError);
  assertEquals(network.queues.size, 0);
  await client.close();
});

Deno.test("publish() calls from one turn share a frame, in order", async () => {
  const { network, client, queue } = await startClient();
  await queue.publish("first");
  const receipts = await Promise.all(
    Array.from({ length: 1_000 }, (_, i) => queue.publish(`message ${i}`)),
  );
  const [, batch, ...others] = network.servers[0]!.publishes;
  assertEquals(others, []);
  assertEquals(batch!.command.count, 1_000);
  assertEquals(batch!.command.baseSequence, 1);
  assertEquals(batch!.bodies, Array.from({ length: 1_000 }, (_, i) => `message ${i}`));
  assertEquals(
    receipts.map(({ offset }) => offset),
    Array.from({ length: 1_000 }, (_, i) => i + 1),
  );
  await client.close();
});

Deno.test("publish() calls from many loops that resume in sequence share a frame", async () => {
  const { network, client, queue } = await startClient();
  const publishDeep = async (body: string, depth: number): Promise<unknown> =>
    depth === 0 ? await queue.publish(body) : await publishDeep(body, depth - 1);
  await Promise.all(Array.from({ length: 50 }, async (_, i) => {
    for (let round = 0; round < 3; round++) await publishDeep(`${round}`, i % 3);
  }));
  assertEquals(network.servers[0]!.publishes.map(({ bodies }) => new Set(bodies).size), [1, 1, 1]);
  await client.close();
});

Deno.test("publish() splits messages that exceed one frame", async () => {
  const { network, client, queue } = await startClient();
  const body = new Uint8Array(50_000).fill(65);
  const receipts = await Promise.all(Array.from({ length: 20 }, () => queue.publish(body)));
  const { publishes } = network.servers[0]!;
  assert(publishes.length >= 8, `${publishes.length} frames`);
  assert(publishes.every(({ bytes }) => bytes.length < 200_000));
  assertEquals(receipts.map(({ offset }) => offset), Array.from({ length: 20 }, (_, i) => i));
  await client.close();
});

Deno.test("publish() sends messages of one key to the partition of the key", async () => {
  const network = new FakeNetwork(1, 2);
  const queue = network.addQueue("orders", 4);
  const client = await network.connect();
  for (const key of ["a", "b", "c", "d", "e"]) {
    const receipt = await client.queue("orders").publish(key, { key });
    assertEquals(receipt.partition, partitionOfKey(key, 4));
  }
  for (const { command, shard } of network.servers[0]!.publishes) {
    const partition = queue.partitions.find(({ id }) => id === command.partitionId)!;
    assertEquals(shard, partition.shard);
  }
  await client.close();
});

Deno.test("publish() spreads messages without a key over the partitions, batch by batch", async () => {
  const { client } = await startClient({ partitions: 3 });
  const partitions: number[] = [];
  for (let i = 0; i < 6; i++) {
    partitions.push((await client.queue("orders").publish("x")).partition);
  }
  assertEquals(new Set(partitions.slice(0, 3)).size, 3);
  assertEquals(partitions.slice(3), partitions.slice(0, 3));
  await client.close();
});

Deno.test("publishBatch() returns the receipts in message order", async () => {
  const { network, client } = await startClient({ partitions: 3 });
  const keys = ["a", "b", "c", "a", "b", "c", "a"];
  const receipts = await client.queue("orders").publishBatch(
    keys.map((key) => ({ body: key, key })),
  );
  assertEquals(
    receipts.map(({ partition }) => partition),
    keys.map((key) => partitionOfKey(key, 3)),
  );
  const stored = new Map<string, string[]>();
  for (const { command, bytes } of network.servers[0]!.publishes) {
    stored.set(`${command.partitionId}`, [
      ...stored.get(`${command.partitionId}`) ?? [],
      `${bytes.length}`,
    ]);
  }
  assertEquals([...stored.values()].map((frames) => frames.length), [...stored].map(() => 1));
  assertEquals(await client.queue("orders").publishBatch([]), []);
  await client.close();
});

Deno.test("publish() rejects a message over the broker's limit without sending it", async () => {
  const network = new FakeNetwork(1);
  network.messageBytesMax = 10;
  const client = await network.connect();
  const queue = client.queue("orders");
  const error = await assertRejects(() => queue.publish("0123456789x"), MessageTooLargeError);
  assertEquals([error.bytes, error.bytesMax, error.maybeApplied], [11, 10, false]);
  await queue.publish("0123456789");
  await assertRejects(() => queue.publish("01234567", { key: "abc" }), MessageTooLargeError);
  await client.close();
});

Deno.test("after a lost connection, all unconfirmed batches are resent, oldest first", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("confirmed");
  server.behavior.publish = () => "silence";
  const outcomes = [];
  for (const body of ["a", "b", "c"]) {
    outcomes.push(queue.publish(body));
    await runMicrotasks();
  }
  assertEquals(server.publishes.map(({ bodies }) => bodies), [["confirmed"], ["a"], ["b"], ["c"]]);
  server.publishes.splice(0);
  server.behavior.publish = (received) => server.published(received, true);
  server.dropConnections();
  await network.clock.advance(100);
  const receipts = await Promise.all(outcomes);
  assertEquals(receipts.map(({ offset, duplicate }) => [offset, duplicate]), [
    [1, true],
    [2, true],
    [3, true],
  ]);
  assertEquals(server.publishes.map(({ bodies, command }) => [bodies[0], command.baseSequence]), [
    ["a", 1],
    ["b", 2],
    ["c", 3],
  ]);
  // The same session was reattached before anything was resent.
  assertEquals(server.requestsOf("openSession").length, 1);
  const attached = server.requestsOf("attachSession");
  assertEquals(attached.map(({ sessionId }) => sessionId), [
    server.publishes[0]!.command.sessionId,
  ]);
  await client.close();
});

Deno.test("a lost batch makes the client resend from that batch", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("zero");
  let expected = 1;
  let refusedOnce = false;
  server.behavior.publish = (received) => {
    const { baseSequence, count } = received.command;
    if (baseSequence === 1 && !refusedOnce) {
      refusedOnce = true;
      return errorReply(ErrorCode.overloaded, "busy");
    }
    if (baseSequence !== expected) return errorReply(ErrorCode.sequenceGap, "gap");
    expected += count;
    return server.published(received);
  };
  const receipts = [];
  for (const body of ["one", "two", "three"]) {
    receipts.push(queue.publish(body));
    await Promise.resolve();
  }
  await runMicrotasks();
  await network.clock.advance(200);
  assertEquals((await Promise.all(receipts)).map(({ offset }) => offset), [1, 2, 3]);
  await client.close();
});

for (const code of [ErrorCode.diskFull, ErrorCode.queueFull]) {
  Deno.test(`a publish waits for capacity (${code}), and fails with that code on timeout`, async () => {
    const { network, server, client, queue } = await startClient({ requestTimeoutMs: 1_000 });
    let isFull = true;
    server.behavior.publish = (received) => {
      return isFull ? errorReply(code, "There is no room") : server.published(received);
    };
    const late = outcomeOf(queue.publish("late"));
    const patient = outcomeOf(queue.publish("patient", { timeoutMs: 5_000 }));
    await network.clock.advance(1_500);
    assertInstanceOf(late.error, FlowMQError);
    assertEquals(
      [late.error?.code, late.error?.message],
      [code, 'Cannot publish to queue "orders" within 1000 ms. There is no room'],
    );
    assertEquals(patient.error, undefined);
    isFull = false;
    await network.clock.advance(2_000);
    assertEquals(patient.value?.partition, 0);
    await client.close();
  });
}

Deno.test("a publish that times out behind rejected ones reports their rejection", async () => {
  const { network, server, client, queue } = await startClient({ windowBytes: 1_000 });
  await queue.publish("zero");
  server.behavior.publish = () => errorReply(ErrorCode.queueFull, "It is full");
  const first = outcomeOf(queue.publish(new Uint8Array(2_000), { timeoutMs: 2_000 }));
  const behind = outcomeOf(queue.publish("behind", { timeoutMs: 1_000 }));
  await network.clock.advance(3_000);
  assert(server.publishes.every(({ bodies }) => !bodies.includes("behind")));
  assertEquals([first.error?.code, behind.error?.code], [ErrorCode.queueFull, ErrorCode.queueFull]);
  assertEquals(
    [behind.error?.message, behind.error?.maybeApplied],
    ['Cannot publish to queue "orders" within 1000 ms. It is full', false],
  );
  await client.close();
});

Deno.test("onBlocked reports that publishes wait for disk space, and that they resume", async () => {
  const reports: (string | undefined)[] = [];
  const onBlocked = (reason: Error | undefined) => reports.push(reason?.message);
  const { network, server, client, queue } = await startClient({ onBlocked });
  let code: number | undefined = ErrorCode.queueFull;
  server.behavior.publish = (received) =>
    code === undefined ? server.published(received) : errorReply(code, "No space");
  const receipt = queue.publish("waits");
  for (const [next, expected] of [[ErrorCode.diskFull, []], [undefined, ["No space"]]] as const) {
    await network.clock.advance(1_000);
    assertEquals(reports, [...expected]);
    code = next;
  }
  await network.clock.advance(1_000);
  await receipt;
  assertEquals(reports, ["No space", undefined]);
  await client.close();
});

Deno.test("a publish that is definitely rejected at its timeout uses no sequence number", async () => {
  const { network, server, client, queue } = await startClient({ requestTimeoutMs: 1_000 });
  await queue.publish("zero");
  let isFull = true;
  server.behavior.publish = (received) => {
    return isFull ? errorReply(ErrorCode.queueFull, "It is full") : server.published(received);
  };
  const late = outcomeOf(queue.publish("late"));
  await runMicrotasks();
  const patient = outcomeOf(queue.publish("patient", { timeoutMs: 5_000 }));
  await network.clock.advance(1_500);
  assertEquals([late.error?.code, late.error?.maybeApplied], [ErrorCode.queueFull, false]);
  assertEquals(patient.error, undefined);
  isFull = false;
  await network.clock.advance(1_000);
  assertEquals(patient.value?.offset, 1);
  const { sessionId, baseSequence } = server.publishes.at(-1)!.command;
  assertEquals([sessionId, baseSequence], [server.publishes[0]!.command.sessionId, 1]);
  await client.close();
});

Deno.test("a publish that is being rejected again at its timeout does not affect others", async () => {
  const { network, server, client, queue } = await startClient({ requestTimeoutMs: 1_000 });
  await queue.publish("zero");
  let isFull = true;
  const expected = 1;
  const answer = (received: ReceivedPublish) => {
    if (received.command.baseSequence !== expected) return errorReply(ErrorCode.sequenceGap, "gap");
    return isFull ? errorReply(ErrorCode.queueFull, "It is full") : server.published(received);
  };
  server.behavior.publish = answer;
  const late = outcomeOf(queue.publish("late"));
  await runMicrotasks();
  const patient = outcomeOf(queue.publish("patient", { timeoutMs: 5_000 }));
  await network.clock.advance(500);
  const underWay: ReceivedPublish[] = [];
  server.behavior.publish = (received) => {
    underWay.push(received);
    return "silence";
  };
  await network.clock.advance(610);
  assertEquals(underWay.map(({ bodies }) => bodies), [["late"], ["patient"]]);
  server.behavior.publish = answer;
  for (const received of underWay) server.respond(received, answer(received));
  await network.clock.advance(400);
  assertEquals([late.error?.code, late.error?.maybeApplied], [ErrorCode.queueFull, false]);
  assertEquals(patient, {});
  isFull = false;
  await network.clock.advance(1_000);
  assertEquals(patient.value?.offset, 1);
  await client.close();
});

Deno.test("when a session reaches its partition limit, a new session continues", async () => {
  const { server, client, queue } = await startClient();
  let full = 0;
  // The first session is at its limit. A batch rejected for that uses no sequence numbers, so later
  // ones report a gap.
  server.behavior.publish = (received) => {
    const { sessionId, baseSequence } = received.command;
    full ||= sessionId;
    if (sessionId !== full) return server.published(received);
    return baseSequence === 0
      ? errorReply(ErrorCode.limitReached, "too many partitions")
      : errorReply(ErrorCode.sequenceGap, "gap");
  };
  const first = outcomeOf(queue.publish("first"));
  await runMicrotasks();
  assertEquals([first.error?.code, first.error?.maybeApplied], [ErrorCode.limitReached, false]);
  const second = outcomeOf(queue.publish("second"));
  await runMicrotasks();
  assertEquals(second.value?.offset, 0);
  await client.close();
});

Deno.test("a publish without a response times out, and the next one uses a new session", async () => {
  const { network, server, client, queue } = await startClient({ requestTimeoutMs: 1_000 });
  await queue.publish("zero");
  server.behavior.publish = () => "silence";
  const lost = outcomeOf(queue.publish("lost"));
  await runMicrotasks();
  const later = outcomeOf(queue.publish("later", { timeoutMs: 5_000 }));
  await network.clock.advance(1_200);
  assertInstanceOf(lost.error, RequestTimeoutError);
  assertEquals(
    [lost.error?.maybeApplied, lost.error?.message],
    [true, 'Cannot publish to queue "orders" within 1000 ms'],
  );
  assertEquals(later, {});
  server.behavior.publish = (received) => server.published(received);
  // This message waits until the old session's batches have completed, so that order is preserved
  // across sessions.
  const fresh = queue.publish("fresh", { timeoutMs: 10_000 });
  await network.clock.advance(3_000);
  assertEquals(server.publishes.length, 3);
  await network.clock.advance(2_000);
  assertInstanceOf(later.error, FlowMQError);
  assertEquals(later.error?.maybeApplied, true);
  assertEquals((await fresh).offset, 1);
  const [zero, , , last] = server.publishes;
  assert(last!.command.sessionId !== zero!.command.sessionId);
  assertEquals([last!.bodies, last!.command.baseSequence], [["fresh"], 0]);
  await client.close();
});

Deno.test("a publish behind one that timed out is still stored, once and in order", async () => {
  const { network, server, client, queue } = await startClient({ pingTimeoutMs: 500 });
  await queue.publish("zero");
  server.behavior.publish = () => "silence";
  const lost = outcomeOf(queue.publish("given up", { timeoutMs: 2_000 }));
  await runMicrotasks();
  const sent = outcomeOf(queue.publish("sent", { timeoutMs: 20_000 }));
  await runMicrotasks();
  server.stop();
  const unsent = outcomeOf(queue.publish("unsent", { timeoutMs: 20_000 }));
  await network.clock.advance(5_000);
  assertEquals([lost.error?.maybeApplied, sent, unsent], [true, {}, {}]);
  const stored = takeInOrder(server, new Map([[server.publishes[0]!.command.sessionId, 1]]));
  server.start();
  await network.clock.advance(3_000);
  assertEquals(stored, ["given up", "sent", "unsent"]);
  assertEquals([sent.error, unsent.error], [undefined, undefined]);
  assertInstanceOf(lost.error, RequestTimeoutError);
  await client.close();
});

Deno.test("a publish that definitely failed is not resent for the sake of a later one", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("zero");
  const { sessionId } = server.publishes[0]!.command;
  const stored = takeInOrder(server, new Map([[sessionId, 1]]));
  const takeNext = server.behavior.publish;
  server.behavior.publish = (received) =>
    received.command.baseSequence === 1 ? "silence" : takeNext(received);
  const outcomes = [];
  for (
    const [body, timeoutMs] of [["lost", 1_000], ["refused", 1_000], ["patient", 9_000]] as const
  ) {
    outcomes.push(outcomeOf(queue.publish(body, { timeoutMs })));
    await runMicrotasks();
  }
  const [lost, refused, patient] = outcomes;
  await network.clock.advance(1_200);
  assertEquals([lost!.error?.maybeApplied, refused!.error?.maybeApplied], [true, false]);
  server.behavior.publish = takeNext;
  await network.clock.advance(2_000);
  assertEquals(stored, ["patient"]);
  assertEquals(patient!.value?.offset, 1);
  await client.close();
});

Deno.test("a rejected publish may be stored after its timeout if a later one needs its sequence number", async () => {
  const { network, server, client, queue } = await startClient({ pingTimeoutMs: 500 });
  await queue.publish("zero");
  const { sessionId } = server.publishes[0]!.command;
  server.behavior.publish = ({ command }) =>
    command.baseSequence === 1 ? errorReply(ErrorCode.queueFull, "It is full") : "silence";
  const refused = outcomeOf(queue.publish("refused", { timeoutMs: 1_000 }));
  await runMicrotasks();
  const unanswered = outcomeOf(queue.publish("unanswered", { timeoutMs: 9_000 }));
  await network.clock.advance(2_000);
  assertEquals([refused.error?.code, refused.error?.maybeApplied], [ErrorCode.queueFull, true]);
  const stored = takeInOrder(server, new Map([[sessionId, 1]]));
  await network.clock.advance(2_000);
  assertEquals(stored, ["refused", "unanswered"]);
  assertEquals(unanswered.value?.offset, 2);
  await client.close();
});

Deno.test("a publish that is rejected until its timeout leaves the session to an earlier unconfirmed one", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("zero");
  const { sessionId } = server.publishes[0]!.command;
  server.behavior.publish = ({ command }) =>
    command.baseSequence === 1
      ? "silence"
      : errorReply(ErrorCode.sequenceGap, "a batch is missing");
  const outcomes = [];
  for (
    const [body, timeoutMs] of [["slow", 9_000], ["refused", 1_000], ["patient", 9_000]] as const
  ) {
    outcomes.push(outcomeOf(queue.publish(body, { timeoutMs })));
    await runMicrotasks();
  }
  const [slow, refused, patient] = outcomes;
  await network.clock.advance(1_200);
  assertEquals([slow, refused!.error?.maybeApplied, patient], [{}, false, {}]);
  const stored = takeInOrder(server, new Map([[sessionId, 1]]));
  await network.clock.advance(2_000);
  assertEquals(stored, ["slow", "patient"]);
  assertEquals([slow!.value?.offset, patient!.value?.offset], [1, 2]);
  assertEquals(server.requestsOf("openSession").length, 1);
  await client.close();
});

Deno.test("queued messages do not use the session whose retirement frees the window", async () => {
  const { network, server, client, queue } = await startClient({ windowBytes: 10 });
  await queue.publish("zero");
  const { sessionId } = server.publishes[0]!.command;
  // From now on batches of that session are lost.
  server.behavior.publish = (received) =>
    received.command.sessionId === sessionId ? "silence" : server.published(received);
  const lost = outcomeOf(queue.publish("0123456789", { timeoutMs: 1_000 }));
  // Messages with different timeouts do not share a batch, so the first is sent before the turn
  // ends.
  const waiting = [5_000, 6_000].map((timeoutMs) =>
    outcomeOf(queue.publish("other", { timeoutMs }))
  );
  await network.clock.advance(1_500);
  assertInstanceOf(lost.error, RequestTimeoutError);
  assertEquals(waiting.map(({ value }) => value?.offset), [1, 2]);
  await client.close();
});

Deno.test("messages that wait for a retired session proceed when its last batch is rejected", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("zero");
  server.behavior.publish = () => "silence";
  const lost = outcomeOf(queue.publish("lost", { timeoutMs: 1_000 }));
  await runMicrotasks();
  const refused = outcomeOf(queue.publish("refused"));
  await network.clock.advance(1_200);
  assertInstanceOf(lost.error, RequestTimeoutError);
  const next = outcomeOf(queue.publish("next"));
  await runMicrotasks();
  server.behavior.publish = (received) => server.published(received);
  const [, , last] = server.publishes;
  server.respond(last!, errorReply(ErrorCode.invalidArgument, "not so"));
  await runMicrotasks();
  assertEquals(refused.error?.code, ErrorCode.invalidArgument);
  assertEquals(next.value?.offset, 1);
  await client.close();
});

Deno.test("a publish that was never sent fails with maybeApplied false", async () => {
  const { network, client, queue } = await startClient({ requestTimeoutMs: 1_000 });
  await queue.publish("zero");
  network.servers[0]!.stop();
  await runMicrotasks();
  const outcome = outcomeOf(queue.publish("one"));
  await network.clock.advance(1_300);
  assertInstanceOf(outcome.error, RequestTimeoutError);
  assertEquals(outcome.error?.maybeApplied, false);
  await client.close({ timeoutMs: 1 }).catch(() => {});
});

Deno.test("while disconnected, each publish has its own timeout", async () => {
  const { network, server, client, queue } = await startClient({ requestTimeoutMs: 1_000 });
  await queue.publish("zero");
  server.stop();
  await runMicrotasks();
  const early = outcomeOf(queue.publish("early"));
  await network.clock.advance(900);
  const late = outcomeOf(queue.publish("late"));
  await network.clock.advance(300);
  assertInstanceOf(early.error, RequestTimeoutError);
  assertEquals(late, {});
  server.start();
  await network.clock.advance(600);
  assertEquals(late.value?.offset, 1);
  await client.close();
});

Deno.test("a publish whose queue could not be created in time fails with maybeApplied false", async () => {
  const network = new FakeNetwork(1);
  const client = await network.connect({ requestTimeoutMs: 1_000 });
  network.servers[0]!.behavior.createQueue = () => "silence";
  const outcome = outcomeOf(client.queue("orders").publish("one"));
  await network.clock.advance(1_200);
  assertInstanceOf(outcome.error, RequestTimeoutError);
  assertEquals(
    [outcome.error?.maybeApplied, outcome.error?.message],
    [false, 'Cannot create queue "orders" within 1000 ms'],
  );
  await client.close();
});

Deno.test("an expired session fails the sent batches, and the rest continue in a new one", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("zero");
  server.behavior.publish = () => "silence";
  const sent = outcomeOf(queue.publish("sent"));
  await runMicrotasks();
  const forgotten = errorReply(ErrorCode.sessionNotFound, "forgotten");
  const { sessionId } = server.publishes[0]!.command;
  server.behavior.publish = (received) =>
    received.command.sessionId === sessionId ? forgotten : server.published(received);
  server.behavior.attachSession = () => forgotten;
  server.dropConnections();
  const waiting = outcomeOf(queue.publish("waiting"));
  await network.clock.advance(500);
  assertInstanceOf(sent.error, FlowMQError);
  assertEquals([sent.error?.code, sent.error?.maybeApplied], [ErrorCode.sessionNotFound, true]);
  assertEquals(waiting.value?.offset, 1);
  const last = server.publishes.at(-1)!;
  assertEquals([last.bodies, last.command.baseSequence], [["waiting"], 0]);
  await client.close();
});

Deno.test("notLeader with a hint sends the client straight to the leader", async () => {
  const { network, servers: [first, second, third], client, queue } = await startClient({
    servers: 3,
  });
  await queue.publish("zero");
  first!.behavior.publish = () => errorReply(ErrorCode.notLeader, "not here", { leader: 3 });
  const outcome = outcomeOf(queue.publish("one"));
  await network.clock.advance(100);
  assertEquals(outcome.value?.offset, 1);
  assertEquals(third!.publishes.map(({ bodies }) => bodies), [["one"]]);
  assertEquals(third!.requestsOf("attachSession").length, 1);
  assertEquals(second!.publishes, []);
  await client.close();
});

Deno.test("when the leader dies, the client asks the other nodes immediately and resends to the new leader", async () => {
  const { network, servers: [first, second, third], client, queue } = await startClient({
    servers: 3,
  });
  await queue.publish("zero");
  first!.behavior.publish = () => "silence";
  const outcome = outcomeOf(queue.publish("one"));
  await runMicrotasks();
  first!.stop();
  await network.clock.advance(30);
  assert(second!.connections.length + third!.connections.length > 0);
  assertEquals(outcome, {});
  network.elect(2);
  await network.clock.advance(60);
  assertEquals(outcome.value?.offset, 1);
  assertEquals(second!.publishes.map(({ bodies }) => bodies), [["one"]]);
  await client.close();
});

Deno.test("when the leader stops responding, the client finds the new one through other nodes", async () => {
  const { network, servers: [first, second], client, queue } = await startClient({ servers: 3 });
  await queue.publish("zero");
  first!.isPaused = true;
  const outcome = outcomeOf(queue.publish("one"));
  await network.clock.advance(300);
  network.elect(2);
  await network.clock.advance(600);
  assertEquals(outcome.value?.offset, 1);
  assertEquals(second!.publishes.map(({ bodies }) => bodies), [["one"]]);
  await client.close();
});

Deno.test("an unreachable leader is reached through another node", async () => {
  const network = new FakeNetwork(2);
  network.addQueue("orders");
  const [first, second] = network.servers;
  network.elect(2);
  second!.isReachable = false;
  const client = await network.connect();
  const receipt = client.queue("orders").publish("relayed");
  await network.clock.advance(500);
  assertEquals((await receipt).offset, 0);
  assertEquals(first!.publishes.length, 1);
  await client.close();
});

Deno.test("publish() waits while the window is full", async () => {
  const { network, server, client, queue } = await startClient({ windowBytes: 1_000 });
  await queue.publish("zero");
  server.behavior.publish = () => "silence";
  const body = new Uint8Array(400);
  const outcomes = Array.from({ length: 10 }, () => outcomeOf(queue.publish(body)));
  await runMicrotasks();
  // The third message takes the total past the 1,000-byte window, so later ones wait.
  assertEquals(server.publishes.slice(1).map(({ command }) => command.count), [3]);
  server.behavior.publish = (received) => server.published(received);
  server.dropConnections();
  await network.clock.advance(100);
  assertEquals(outcomes.map(({ value }) => value?.offset), [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
  await client.close();
});

Deno.test("time spent queued counts toward a publish's timeout", async () => {
  const { network, server, client, queue } = await startClient({ windowBytes: 10 });
  await queue.publish("zero");
  server.behavior.publish = () => "silence";
  const first = outcomeOf(queue.publish("0123456789"));
  await runMicrotasks();
  const second = outcomeOf(queue.publish("second", { timeoutMs: 1_000 }));
  await network.clock.advance(800);
  const [, filler] = server.publishes;
  server.respond(filler!, server.published(filler!));
  await runMicrotasks();
  assertEquals(first.value?.offset, 1);
  assertEquals(server.publishes.at(-1)!.bodies, ["second"]);
  await network.clock.advance(400);
  assertInstanceOf(second.error, RequestTimeoutError);
  assertEquals(
    [second.error?.maybeApplied, second.error?.message],
    [true, 'Cannot publish to queue "orders" within 1000 ms'],
  );
  const closed = client.close({ timeoutMs: 1 });
  await network.clock.advance(10);
  await closed;
});

Deno.test("an aborted publish that is still queued is never sent", async () => {
  const { network, server, client, queue } = await startClient({ windowBytes: 10 });
  await queue.publish("zero");
  server.behavior.publish = () => "silence";
  const filler = outcomeOf(queue.publish("0123456789"));
  const controller = new AbortController();
  const aborted = outcomeOf(queue.publish("aborted", { signal: controller.signal }));
  const kept = outcomeOf(queue.publish("kept", { signal: new AbortController().signal }));
  await runMicrotasks();
  const reason = new Error("changed my mind");
  controller.abort(reason);
  await runMicrotasks();
  assertEquals(aborted.error as unknown, reason);
  server.behavior.publish = (received) => server.published(received);
  server.dropConnections();
  await network.clock.advance(100);
  assertEquals([filler.value?.offset, kept.value?.offset], [1, 2]);
  assert(!server.publishes.some(({ bodies }) => bodies.includes("aborted")));
  await assertRejects(
    () => queue.publish("x", { signal: AbortSignal.abort(reason) }),
    Error,
    "my mind",
  );
  await client.close();
});

Deno.test("publishBatch() can be aborted after part of it is confirmed", async () => {
  const network = new FakeNetwork(1);
  network.addQueue("orders", 2);
  const [server] = network.servers;
  server!.behavior.publish = (received) =>
    received.command.partitionId === 100 ? server!.published(received) : "silence";
  const client = await network.connect();
  const keys = ["a", "b", "c", "d"];
  assertEquals(new Set(keys.map((key) => partitionOfKey(key, 2))).size, 2);
  const abort = new AbortController();
  const messages = keys.map((key) => ({ body: key, key }));
  const { signal } = abort;
  const outcome = outcomeOf(client.queue("orders").publishBatch(messages, { signal }));
  await runMicrotasks();
  assertEquals(outcome, {});
  abort.abort(new Error("enough"));
  await runMicrotasks();
  assertEquals(outcome.error?.message, "enough");
  const closed = client.close({ timeoutMs: 1 });
  await network.clock.advance(10);
  await closed;
});

Deno.test("a partly stored publishBatch() fails with maybeApplied", async () => {
  const network = new FakeNetwork(1);
  network.addQueue("orders", 2);
  const server = network.servers[0]!;
  let stored = [100];
  server.behavior.publish = (received) =>
    stored.includes(received.command.partitionId)
      ? server.published(received)
      : errorReply(ErrorCode.queueFull, "There is no room");
  const client = await network.connect();
  const messages = ["a", "b", "c", "d"].map((key) => ({ body: key, key }));
  assertEquals(new Set(messages.map(({ key }) => partitionOfKey(key, 2))).size, 2);
  const partly = outcomeOf(client.queue("orders").publishBatch(messages, { timeoutMs: 1_000 }));
  await network.clock.advance(2_000);
  assertEquals([partly.error?.code, partly.error?.maybeApplied], [ErrorCode.queueFull, true]);
  stored = [];
  const nowhere = outcomeOf(client.queue("orders").publishBatch(messages, { timeoutMs: 1_000 }));
  await network.clock.advance(2_000);
  assertEquals([nowhere.error?.code, nowhere.error?.maybeApplied], [ErrorCode.queueFull, false]);
  await client.close();
});

Deno.test("a publishBatch() that times out finding its queue is not stored, even if its parts shared batches", async () => {
  const { network, server, client, queue } = await startClient({ partitions: 2 });
  const keyOf = (number: number) =>
    ["a", "b", "c", "d"].find((key) => partitionOfKey(key, 2) === number)!;
  const [first, second] = [keyOf(0), keyOf(1)];
  await queue.publishBatch([{ body: "zero", key: first }, { body: "zero", key: second }]);
  server.stop();
  await runMicrotasks();
  // The first message of the `publishBatch()` below shares a batch with this message, and so gets
  // its earlier deadline.
  const earlier = outcomeOf(queue.publish("earlier", { key: first, timeoutMs: 1_000 }));
  await network.clock.advance(50.5);
  const messages = [{ body: "one", key: first }, { body: "two", key: second }];
  const batch = outcomeOf(queue.publishBatch(messages, { timeoutMs: 1_000 }));
  network.queues.delete("orders");
  server.behavior.publish = () => errorReply(ErrorCode.partitionNotFound, "no such partition");
  const { findQueue } = server.behavior;
  server.behavior.findQueue = () => "silence";
  server.start();
  await network.clock.advance(949.5);
  assertEquals([earlier.error?.maybeApplied, batch.error?.maybeApplied], [false, false]);
  server.behavior.findQueue = findQueue;
  server.behavior.publish = (received) => server.published(received);
  const { length } = server.publishes;
  await network.clock.advance(1_000);
  assertEquals(server.publishes.length, length);
  await client.close();
});

Deno.test("an idle publisher is removed, and the next message continues its sequence", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("zero");
  await network.clock.advance(30_000);
  await queue.publish("one");
  await network.clock.advance(59_000);
  assertEquals(server.requestsOf("findQueue").length, 1);
  await network.clock.advance(2_000);
  await queue.publish("two");
  assertEquals(server.requestsOf("findQueue").length, 2);
  const numbers = server.publishes.map(({ command }) => [command.sessionId, command.baseSequence]);
  assertEquals(numbers, [[1001, 0], [1001, 1], [1001, 2]]);
  // In a new session, the sequence starts at 0.
  await network.clock.advance(61_000);
  server.behavior.attachSession = () => errorReply(ErrorCode.sessionNotFound, "forgotten");
  server.dropConnections();
  await network.clock.advance(1_000);
  await queue.publish("three");
  assertEquals(server.publishes.at(-1)!.command.baseSequence, 0);
  await client.close();
  assertEquals(network.clock.timerCount, 0);
});

Deno.test("close() waits for pending publishes, ends the session, and rejects later ones", async () => {
  const { network, server, client, queue } = await startClient();
  const receipt = queue.publish("last words");
  await client.close();
  assertEquals((await receipt).offset, 0);
  assertEquals(server.requestsOf("closeSession").length, 1);
  await assertRejects(() => queue.publish("too late"), ClientClosedError);
  await assertRejects(() => client.queues(), ClientClosedError);
  assertEquals(network.clock.timerCount, 0);
});

Deno.test("close() does not wait for callers that keep publishing", async () => {
  const { server, client, queue } = await startClient();
  const producer = await queue.producer("importer");
  server.behavior.publish = () => "silence";
  const before = [outcomeOf(queue.publish("before")), outcomeOf(producer.publish("before"))];
  await runMicrotasks();
  const closed = outcomeOf(client.close().then(() => true));
  const later = [outcomeOf(queue.publish("later")), outcomeOf(producer.publish("later"))];
  await runMicrotasks();
  for (const { error } of later) assertInstanceOf(error, ClientClosedError);
  assertEquals(closed, {});
  for (const received of server.publishes) server.respond(received, server.published(received));
  await runMicrotasks();
  assertEquals(before.map(({ value }) => value?.partition), [0, 0]);
  assertEquals(closed.value, true);
});

Deno.test("close() fails publishes that are still pending at its timeout", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("zero");
  server.behavior.publish = () => "silence";
  const sent = outcomeOf(queue.publish("sent"));
  const closed = client.close({ timeoutMs: 500 });
  await network.clock.advance(600);
  await closed;
  assertInstanceOf(sent.error, ClientClosedError);
  assertEquals(sent.error?.maybeApplied, true);
  assertEquals(network.clock.timerCount, 0);
});

Deno.test("publish() rejects invalid arguments", async () => {
  const network = new FakeNetwork(1);
  const client = await network.connect();
  const queue = client.queue("orders");
  await assertRejects(() => queue.publish(undefined as unknown as string), TypeError);
  await assertRejects(() => queue.publish("x", { key: "k".repeat(70_000) }), RangeError);
  await assertRejects(() => queue.publish("x", { timeoutMs: 0 }), RangeError);
  await assertRejects(
    () => queue.publish("x", { headers: { a: 1 } as unknown as Record<string, string> }),
    TypeError,
  );
  await client.close();
});
