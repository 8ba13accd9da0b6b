import { assert, assertEquals } from "@std/assert";
import type { PortConnection } from "../../../broker/mod.ts";
import { BufferPool } from "../../../broker/listeners/buffer_pool.ts";
import { localStreams } from "../../../../lib/runtime/local_streams.ts";
import type { Clock } from "../../../../lib/runtime/runtime.ts";
import { PROTOCOL_HEADER } from "../codec/mod.ts";
import type { ConnectionHost } from "./host.ts";
import { amqpLimits, defaultTimeouts } from "./limits.ts";
import { PortMemory } from "./port_memory.ts";
import { Transport } from "./transport.ts";

const EMPTY_BODY_FRAME = Uint8Array.of(3, 0, 1, 0, 0, 0, 0, 206);

const settle = (): Promise<void> => new Promise(setImmediate);

/**
 * A transport whose handler holds `bytesPerFrame` for each frame, and whose client reads nothing.
 */
async function start(bytesPerFrame: number, bufferBytes = 2 ** 30) {
  let nowMs = 0;
  const clock = { monotonic: () => nowMs } as Clock;
  const [client, stream] = localStreams("test");
  const seen = { frames: 0, warnings: [] as string[], errors: [] as string[] };
  const warn = (_: string, reason: string) => void seen.warnings.push(reason);
  const memory = new PortMemory(new BufferPool(bufferBytes), clock);
  const scheduler = { step: () => undefined };
  const host = { clock, memory, scheduler, timeouts: defaultTimeouts, messageBytesMax: 0 };
  const transport: Transport = new Transport(
    { stream, warn } as PortConnection,
    host as unknown as ConnectionHost,
    {
      started() {},
      frame: () => void (seen.frames++, transport.hold(bytesPerFrame)),
      fail: (error) => void seen.errors.push(String(error)),
    },
  );
  void transport.run();
  await client.write(PROTOCOL_HEADER);
  await settle();
  return {
    transport,
    client,
    seen,
    async sendFrame() {
      void client.write(EMPTY_BODY_FRAME);
      await settle();
    },
    async advance(ms: number) {
      await settle();
      for (const endMs = nowMs + ms; nowMs < endMs;) {
        transport.check(nowMs += defaultTimeouts.checkMs);
        memory.check();
      }
    },
  };
}

Deno.test("reading pauses for the cluster, and that time does not count as missed heartbeats", async () => {
  const { transport, seen, sendFrame, advance } = await start(amqpLimits.pendingBytesMax + 1);
  transport.heartbeatMs = 1_000;
  await sendFrame();
  await sendFrame();
  await advance(30_000);
  assertEquals([seen.frames, transport.isClosed], [1, false]);
  transport.hold(-2 * (amqpLimits.pendingBytesMax + 1));
  await advance(3_000);
  assertEquals([seen.frames, transport.isClosed], [2, false]);
  await advance(500);
  assertEquals(seen.warnings, ["missed heartbeats: the interval is 1 s"]);
});

Deno.test("a closed socket is noticed while reading is paused, also without heartbeats", async () => {
  const { transport, client, sendFrame, advance } = await start(amqpLimits.pendingBytesMax + 1);
  await advance(60_000);
  assertEquals(transport.output.unsentBytes, 0);
  await sendFrame();
  client.close();
  await advance(30_000);
  await settle();
  assert(transport.isClosed);
});

Deno.test("reading pauses early while the port is short of memory", async () => {
  const { seen, sendFrame } = await start(amqpLimits.scarceBytes + 1, 1_000);
  await sendFrame();
  await sendFrame();
  assertEquals(seen.frames, 1);
});

Deno.test("a client that sends without reading is paused, and then dropped", async () => {
  const { transport, seen, sendFrame, advance } = await start(0);
  transport.output.frames().reserve(amqpLimits.unsentBytesMax + 1);
  await sendFrame();
  await sendFrame();
  await advance(defaultTimeouts.unreadMs);
  assertEquals([seen.frames, transport.isClosed], [1, false]);
  await advance(500);
  assertEquals(seen.warnings, ["the client has read nothing for 60000 ms"]);
});

Deno.test("a client that stopped reading gets no deliveries, and is evicted only far beyond the limit", async () => {
  const { transport, seen, advance } = await start(0, 100_000);
  transport.output.frames().reserve(120_000);
  await advance(500);
  assert(transport.isCongested && !transport.isClosed);
  await advance(120_000);
  assertEquals([transport.isClosed, seen.errors], [false, []]);
  transport.output.frames().reserve(40_000);
  await advance(500);
  assert(transport.isClosed && seen.errors[0]!.includes("--amqp-buffer-bytes"));
});

Deno.test("a client that stopped within a message is evicted when the port is short of memory", async () => {
  const { transport, seen, advance } = await start(0, 100_000);
  transport.holdIncomplete(120_000);
  await advance(500);
  assertEquals(seen.errors, []);
  await advance(500);
  assert(seen.errors[0]!.includes("--amqp-buffer-bytes"));
});

Deno.test("a connection returns its read buffer after a large frame", async () => {
  const { transport, client, seen } = await start(0);
  transport.frameMax = amqpLimits.frameMax;
  const frame = Uint8Array.from([3, 0, 1, 0, 1, 0, 0, ...new Uint8Array(1 << 16), 206]);
  for (let at = 0; at < frame.length;) at += await client.write(frame.subarray(at));
  await settle();
  assertEquals([seen.frames, transport.readBufferBytes], [1, 4_096]);
});
