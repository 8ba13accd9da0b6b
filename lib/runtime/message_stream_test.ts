import { assertEquals, assertRejects } from "@std/assert";
import { outcomeOf, runMicrotasks } from "./_testing.ts";
import { type MessageSocket, MessageStream, WINDOW_BYTES } from "./message_stream.ts";

/** Two streams connected synchronously. `sent` records the first one's messages. */
function pair(): { one: MessageStream; other: MessageStream; sent: (string | number)[] } {
  const sent: (string | number)[] = [];
  const socketTo = (to: () => MessageStream, noted?: (string | number)[]): MessageSocket => ({
    send(message) {
      noted?.push(typeof message === "string" ? message : message.length);
      to().received(typeof message === "string" ? message : message.slice());
    },
    close: () => to().ended(),
  });
  const one: MessageStream = new MessageStream(socketTo(() => other, sent), "one");
  const other: MessageStream = new MessageStream(socketTo(() => one), "other");
  return { one, other, sent };
}

Deno.test("MessageStream keeps in-flight data within the peer's window", async () => {
  const { one, other, sent } = pair();
  const bytes = new Uint8Array(3 * WINDOW_BYTES).map((_, i) => i % 251);
  const written = outcomeOf((async () => {
    for (let at = 0; at < bytes.length;) at += await one.write(bytes.subarray(at));
    return "all";
  })());
  await runMicrotasks();
  assertEquals(written, {});
  assertEquals(sent.reduce<number>((sum, length) => sum + Number(length), 0), WINDOW_BYTES);
  const read = new Uint8Array(bytes.length);
  for (let at = 0; at < read.length;) at += (await other.read(read.subarray(at, at + 99_999)))!;
  assertEquals(written.value, "all");
  assertEquals(read, bytes);
});

Deno.test("MessageStream delivers data received before the connection ended", async () => {
  const { one, other } = pair();
  await one.write(new Uint8Array([1, 2, 3]));
  one.close();
  const buffer = new Uint8Array(2);
  assertEquals(await other.read(buffer), 2);
  assertEquals(await other.read(buffer), 1);
  assertEquals(await other.read(buffer), null);
  await assertRejects(() => other.write(buffer), Error, "closed");
  assertEquals(await one.read(buffer), null);
});

Deno.test("MessageStream closes a connection whose peer violates the window", async () => {
  for (const message of ["1", "much", new Uint8Array(WINDOW_BYTES + 1)]) {
    let isClosed = false;
    const stream = new MessageStream({ send() {}, close: () => isClosed = true }, "test");
    const waiting = outcomeOf(stream.read(new Uint8Array(1)));
    stream.received(message);
    await runMicrotasks();
    const isReported = /^it (acknowledged more|exceeded the)/.test(waiting.error?.message ?? "");
    assertEquals([isClosed, isReported], [true, true]);
  }
});
