import { assertEquals, assertNotEquals } from "@std/assert";
import { ErrorCode, type ServerReply } from "../../lib/wire/mod.ts";
import { outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { errorReply, type FakeServer, type ReceivedPublish } from "../_server_testing.ts";
import { startClient } from "../_testing.ts";

const tooLarge = {
  ...errorReply(ErrorCode.messageTooLarge, "The queue takes 7 bytes"),
  bytesMax: 7,
} as ServerReply;

Deno.test("a batch resent behind a rejected message is in doubt, despite late responses to its first attempt", async () => {
  const { network, server, client, queue } = await startClient({ requestTimeoutMs: 1_000 });
  await queue.publish("zero");
  const received: ReceivedPublish[] = [];
  server.behavior.publish = (one) => {
    received.push(one);
    return "silence";
  };
  const large = outcomeOf(queue.publish("too large"));
  await runMicrotasks();
  const behind = outcomeOf(queue.publish("behind"));
  await runMicrotasks();
  server.respond(received[0]!, tooLarge);
  server.respond(received[1]!, errorReply(ErrorCode.sequenceGap, "a batch is missing"));
  await runMicrotasks();
  assertEquals(received.map(({ bodies, command }) => [bodies[0], command.baseSequence]), [
    ["too large", 1],
    ["behind", 2],
    ["behind", 1],
  ]);
  await network.clock.advance(1_200);
  assertEquals([large.error?.code, large.error?.maybeApplied], [ErrorCode.messageTooLarge, false]);
  assertEquals([behind.error?.code, behind.error?.maybeApplied], [ErrorCode.requestTimeout, true]);
  // The next message needs a new session: reusing the sequence number of a message that may be
  // stored would make it a duplicate.
  server.behavior.publish = (one) => server.published(one);
  await queue.publish("next");
  const [zero] = server.publishes;
  assertNotEquals(server.publishes.at(-1)!.command.sessionId, zero!.command.sessionId);
  await client.close();
});

/** Answers like a broker that stores batches in sequence, and rejects bodies over 7 bytes. */
function strictBroker(server: FakeServer, rejection: ServerReply): string[] {
  const stored: string[] = [];
  const next = new Map<number, number>();
  server.behavior.publish = (received) => {
    const { bodies, command: { sessionId, baseSequence, count } } = received;
    if (bodies.some(({ length }) => length > 7)) return rejection;
    const expected = next.get(sessionId) ?? 0;
    if (baseSequence > expected) return errorReply(ErrorCode.sequenceGap, "a batch is missing");
    next.set(sessionId, baseSequence + count);
    stored.push(...bodies);
    return server.published(received);
  };
  return stored;
}

Deno.test("valid messages in and behind a rejected batch are stored after a lost connection", async () => {
  const { network, server, client, queue } = await startClient();
  const stored = strictBroker(server, tooLarge);
  await queue.publish("zero");
  const answer = server.behavior.publish!;
  server.behavior.publish = () => "silence";
  const beside = outcomeOf(queue.publish("beside"));
  const large = outcomeOf(queue.publish("too large"));
  await runMicrotasks();
  const behind = outcomeOf(queue.publish("behind"));
  await runMicrotasks();
  server.behavior.publish = answer;
  server.dropConnections();
  const last = outcomeOf(queue.publish("last"));
  await network.clock.advance(1_000);
  assertEquals([large.error?.code, large.error?.maybeApplied], [ErrorCode.messageTooLarge, true]);
  assertEquals([beside.error, behind.error, last.error], [undefined, undefined, undefined]);
  assertEquals(stored, ["zero", "beside", "behind", "last"]);
  await client.close();
});

Deno.test("messages in flight behind a permanently rejected batch are stored", async () => {
  const { network, server, client, queue } = await startClient();
  const stored = strictBroker(server, errorReply(ErrorCode.invalidArgument, "It is invalid"));
  await queue.publish("zero");
  const answer = server.behavior.publish!;
  const received: ReceivedPublish[] = [];
  server.behavior.publish = (one) => {
    received.push(one);
    return "silence";
  };
  const invalid = outcomeOf(queue.publish("not valid"));
  await runMicrotasks();
  const behind = outcomeOf(queue.publish("behind"));
  await runMicrotasks();
  server.behavior.publish = answer;
  for (const one of received) server.respond(one, answer(one));
  await network.clock.advance(1_000);
  assertEquals([invalid.error?.code, behind.error], [ErrorCode.invalidArgument, undefined]);
  assertEquals(stored, ["zero", "behind"]);
  await client.close();
});
