import { assert, assertEquals, assertInstanceOf, assertStringIncludes } from "@std/assert";
import { ErrorCode, isReplyQueue, type Message, type MessageHeaders } from "../../lib/wire/mod.ts";
import { outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { errorReply } from "../_server_testing.ts";
import { FakeNetwork } from "../_testing.ts";
import { ClientCore } from "../cluster/core.ts";
import { FlowMQError, RequestTimeoutError } from "../common/errors.ts";
import { formatMessageId } from "../common/message_id.ts";
import { type ConnectOptions, resolveOptions } from "../common/options.ts";
import type { ReceivedMessage } from "../consume/received_message.ts";
import { Publisher } from "../publish/publisher.ts";
import { Requester, type RequestOptions } from "./requester.ts";
import { RequestFailedError } from "./request_failed.ts";

/** A client that sends requests to queue "jobs" on a fake broker. The test sends the replies. */
function start(options: ConnectOptions = {}) {
  const network = new FakeNetwork(1);
  network.addQueue("jobs");
  const [server] = network.servers as [FakeNetwork["servers"][number]];
  const core = new ClientCore([server.address], resolveOptions(options), network.runtime);
  const publisher = new Publisher(core, "jobs", () => {});
  const removed: string[] = [];
  const removal: { error?: FlowMQError } = {};
  const requester = new Requester(core, () => publisher, (message) => {
    removed.push(formatMessageId(message));
    return removal.error === undefined ? Promise.resolve() : Promise.reject(removal.error);
  });
  let offset = 0;
  return {
    network,
    server,
    core,
    requester,
    publisher,
    removed,
    removal,
    ask: (body: string, options: RequestOptions = {}) =>
      outcomeOf<ReceivedMessage>(requester.request("jobs", body, options)),
    /** The requests that the queue has received. */
    requests: () => server.publishes.flatMap(({ messages }) => messages),
    /** Delivers a reply to the client. */
    answer: async (headers: MessageHeaders, body = "") => {
      const { consumerId, partitionId } = server.requestsOf("attachConsumer").at(-1)!;
      server.deliver(consumerId, partitionId, [{ offset: ++offset, headers, body }]);
      await runMicrotasks();
    },
    close: async () => {
      await requester.finish();
      core.close();
    },
  };
}

const idOf = ({ headers }: { readonly headers: MessageHeaders }) => ({
  "flowmq-request-id": headers["flowmq-request-id"]!,
});

Deno.test("each request gets the reply with its id, through one shared reply queue", async () => {
  const { network, server, ask, requests, answer, requester, close } = start();
  const first = ask("a", { headers: { color: "red" }, key: "k", timeoutMs: 5_000 });
  await runMicrotasks();
  const others = [ask("b"), ask("c")];
  await runMicrotasks();
  const [a, b, c] = requests() as [Message, Message, Message];
  assertEquals(server.publishes.map(({ bodies }) => bodies), [["a"], ["b", "c"]]);
  assertEquals([a.key, a.headers["color"], a.options], ["k", "red", { ttlMs: 5_000 }]);
  const [made, ...more] = server.requestsOf("createQueue");
  assertEquals(more, []);
  assertEquals(made!.settings, { maxDeliveries: 0, removeUnusedMs: 300_000 });
  assert(isReplyQueue(made!.name));
  for (const { headers } of [a, b, c]) assertEquals(headers["flowmq-reply-to"], made!.name);

  await answer(idOf(b), "to b");
  assertEquals(
    [first.value, others[0]!.value?.text(), others[1]!.value],
    [undefined, "to b", undefined],
  );
  assertEquals(requester.isBusy(), true);
  await answer(idOf(c), "to c");
  await answer(idOf(a), "to a");
  assertEquals([first.value?.text(), others[1]!.value?.text()], ["to a", "to c"]);
  // No request is pending now, so the process may exit.
  assertEquals(requester.isBusy(), false);
  // Duplicate and unmatched replies are acked.
  await answer(idOf(a), "again");
  await answer({}, "what?");
  await network.clock.advance(100);
  assertEquals(server.settles.map(({ command }) => [...command.offsets]), [[1, 2, 3, 4, 5]]);
  await close();
  assertEquals(server.requestsOf("deleteQueue").map(({ name }) => name), [made!.name]);
});

Deno.test("a request without a reply times out, and a late reply is dropped", async () => {
  const { network, server, ask, requests, answer, close } = start();
  const [short, long] = [ask("a", { timeoutMs: 1_000 }), ask("b", { timeoutMs: 3_000 })];
  await network.clock.advance(900);
  assertEquals(short, {});
  await network.clock.advance(200);
  assertInstanceOf(short.error, RequestTimeoutError);
  assertEquals(
    short.error?.message,
    'Cannot get a reply from queue "jobs" within 1000 ms: the request was stored, ' +
      "but no worker replied. The handler may be failing or slow, or the queue may be paused or " +
      "have no workers. Look up job jobs/0/0",
  );
  assertEquals(short.error?.maybeApplied, true);
  await answer(idOf(requests()[0]!), "late");
  await answer(idOf(requests()[1]!), "in time");
  assertEquals(long.value?.text(), "in time");
  await close();
  assertEquals(server.settles.flatMap(({ command }) => [...command.offsets]), [1, 2]);
});

Deno.test("a dead-lettered request rejects with the reason, and an expired one with a timeout", async () => {
  const { ask, requests, answer, close } = start();
  const asked = [ask("a"), ask("b"), ask("c", { timeoutMs: 500 })];
  await runMicrotasks();
  const die = (at: number, reason: string, detail?: string) =>
    answer({
      ...idOf(requests()[at]!),
      "flowmq-dead-queue": "jobs",
      "flowmq-dead-partition": "0",
      "flowmq-dead-offset": String(at),
      "flowmq-dead-reason": reason,
      "flowmq-dead-deliveries": "3",
      ...(detail === undefined ? {} : { "flowmq-dead-detail": detail }),
    });
  await die(0, "rejected", "no such customer");
  await die(1, "maxDeliveries");
  await die(2, "expired");
  const [rejected, failed, expired] = asked.map(({ error }) => error as RequestFailedError);
  assertInstanceOf(rejected, RequestFailedError);
  assertEquals(
    [rejected!.reason, rejected!.detail, rejected!.code, rejected!.queue],
    ["rejected", "no such customer", ErrorCode.requestFailed, "jobs"],
  );
  assertEquals(
    rejected!.message,
    'The request to queue "jobs" was rejected by a worker: no such customer',
  );
  assertStringIncludes(failed!.message, "failed after 3 deliveries");
  assertInstanceOf(expired, RequestTimeoutError);
  assertStringIncludes(
    expired!.message,
    "within 0 ms: the request expired before its timeout of 500 ms",
  );
  await close();
});

Deno.test("an abort ends the wait", async () => {
  const { ask, requests, answer, requester, close } = start();
  const controller = new AbortController();
  const asked = ask("a", { signal: controller.signal });
  await runMicrotasks();
  const reason = new Error("enough");
  controller.abort(reason);
  await runMicrotasks();
  assertEquals(asked.error as unknown, reason);
  await answer(idOf(requests()[0]!));
  assertEquals(requester.isBusy(), false);
  assertEquals((ask("b", { signal: controller.signal })).value, undefined);
  await close();
});

Deno.test("while the reply queue cannot be created, each request has its own timeout and reports the cause", async () => {
  const { network, server, ask, close } = start();
  server.behavior.createQueue = () => errorReply(ErrorCode.overloaded, "Not yet");
  const [short, long] = [ask("a", { timeoutMs: 1_000 }), ask("b", { timeoutMs: 4_000 })];
  await network.clock.advance(1_200);
  assertInstanceOf(short.error, RequestTimeoutError);
  assertEquals(
    [short.error?.maybeApplied, (short.error?.cause as FlowMQError).message],
    [false, "Not yet"],
  );
  assertEquals(long, {});
  server.behavior.createQueue = ({ request }) => {
    const { name } = request as { name: string };
    return { kind: "queueReply", queue: network.addQueue(name), created: true };
  };
  await network.clock.advance(1_000);
  assertEquals(server.publishes.map(({ bodies }) => bodies), [["b"]]);
  await close();
  assertEquals(long.error?.message, "The client is closed");
});

Deno.test("a timeout keeps its cause if a sweep comes just before the attempt's timer", async () => {
  const { network, server, core, requester, ask, close } = start();
  server.behavior.createQueue = () => errorReply(ErrorCode.overloaded, "Not yet");
  const deadlineMs = core.nowMs + 1_000;
  const outcome = ask("a", { timeoutMs: 1_000 });
  await network.clock.advance(999);
  requester.sweep(deadlineMs);
  await network.clock.advance(2);
  assertEquals((outcome.error?.cause as FlowMQError | undefined)?.message, "Not yet");
  await close();
});

Deno.test("a deleted reply queue is re-created for pending requests", async () => {
  const { network, server, ask, requests, answer, close } = start();
  const asked = ask("a");
  await runMicrotasks();
  const { consumerId, partitionId } = server.requestsOf("attachConsumer").at(-1)!;
  const { name } = server.requestsOf("createQueue")[0]!;
  network.queues.delete(name);
  server.endConsumer(consumerId, partitionId);
  await network.clock.advance(200);
  assertEquals(server.requestsOf("createQueue").map((request) => request.name), [name, name]);
  await answer(idOf(requests()[0]!), "yes");
  assertEquals(asked.value?.text(), "yes");
  await close();
});

Deno.test("a reply or a failure of another message with the request's headers is ignored", async () => {
  const { ask, requests, answer, close } = start();
  const asked = ask("a");
  await runMicrotasks();
  const id = idOf(requests()[0]!);
  await answer({ ...id, "flowmq-reply-for": "audit/0/0" }, "other queue");
  await answer({ ...id, "flowmq-reply-for": "jobs/0/1" }, "same queue");
  await answer({
    ...id,
    "flowmq-dead-queue": "audit",
    "flowmq-dead-partition": "0",
    "flowmq-dead-offset": "0",
    "flowmq-dead-reason": "rejected",
  });
  assertEquals(asked, {});
  await answer({ ...id, "flowmq-reply-for": "jobs/0/0" }, "own");
  assertEquals(asked.value?.value, "own");
  await close();
});

Deno.test("replies that overtake the receipt wait for it", async () => {
  const { network, server, ask, requests, answer, close } = start();
  const { publish } = server.behavior;
  server.behavior.publish = () => "silence";
  const asked = ask("a");
  await runMicrotasks();
  const id = idOf(requests()[0]!);
  await answer({ ...id, "flowmq-reply-for": "jobs/0/1" }, "other");
  await answer({ ...id, "flowmq-reply-for": "jobs/0/0" }, "own");
  assertEquals(asked, {});
  server.behavior.publish = publish!;
  server.dropConnections();
  await network.clock.advance(500);
  assertEquals(asked.value?.text(), "own");
  await close();
});

Deno.test("a message that is published with the headers of a request is not a request", async () => {
  const { ask, requests, publisher, close } = start();
  ask("a", { headers: { traceparent: "t" } });
  await runMicrotasks();
  const { headers } = requests()[0]!;
  await publisher.publish("b", { headers });
  await publisher.publishBatch([{ body: "c", headers }], {});
  ask("d", { headers });
  await runMicrotasks();
  const [a, b, c, d] = requests() as [Message, Message, Message, Message];
  assertEquals([b.headers, c.headers], [{ traceparent: "t" }, { traceparent: "t" }]);
  assertEquals(d.headers, { ...a.headers, ...idOf(d) });
  assert(idOf(d)["flowmq-request-id"] !== idOf(a)["flowmq-request-id"]);
  await close();
});

Deno.test("replies that do not name their format are parsed only if they are marked as JSON", async () => {
  const { ask, requests, answer, close } = start();
  const asked = [ask("a"), ask("b")];
  await runMicrotasks();
  await answer(idOf(requests()[0]!), "1.10");
  await answer({ ...idOf(requests()[1]!), "content-type": "application/json" }, "1.10");
  assertEquals(asked.map(({ value }) => value?.value), ["1.10", 1.1]);
  await close();
});

Deno.test("an aborted request is removed from its queue, until that is denied", async () => {
  const { ask, removed, removal, close } = start();
  const abort = async (isStored: boolean) => {
    const controller = new AbortController();
    ask("a", { signal: controller.signal });
    if (isStored) await runMicrotasks();
    controller.abort();
    await runMicrotasks();
  };
  await abort(true);
  await abort(false);
  assertEquals(removed, ["jobs/0/0", "jobs/0/1"]);
  removal.error = new FlowMQError("denied", { code: ErrorCode.permissionDenied });
  await abort(true);
  await abort(true);
  assertEquals(removed.length, 3);
  await close();
});

Deno.test("a request rejects the publish options that it does not support", async () => {
  const { ask, requests, close } = start();
  const options = { unique: "u", timeoutMs: 5_000 };
  const asked = ask("a", options);
  await runMicrotasks();
  assertStringIncludes(asked.error!.message, 'make a request with unknown option "unique"');
  assertEquals(requests(), []);
  await close();
});
