/** Interrupts a model of a quorum queue before each request of a move, in simulated time. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import {
  FrameParser,
  FrameType,
  FrameWriter,
  type Method,
  NO_BYTES,
  NO_PROPERTIES,
  PROTOCOL_HEADER,
  readMethod,
  ReplyCode,
} from "../../server/ports/amqp/codec/mod.ts";
import { ManualClock } from "../../lib/runtime/_testing.ts";
import type { ByteStream, Clock } from "../../lib/runtime/runtime.ts";
import type { ManagementApi } from "../definitions/rabbitmq/management_api.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { Broker } from "./broker.ts";
import { parseBrokerUrl } from "./broker_url.ts";
import { takeCensus } from "./census.ts";
import { checkCluster } from "./completeness.ts";
import type { MovedQueue } from "./dialect.ts";
import { BrokerError } from "./link.ts";
import { Migration } from "./migration.ts";
import { QueueListing } from "./queue_listing.ts";
import { QueueMove } from "./queue_move.ts";
import { moveReport } from "./report.ts";

/** Advances the clock until the work is done. */
async function finish<T>(clock: ManualClock, work: Promise<T>): Promise<T> {
  let isDone = false;
  work.finally(() => isDone = true).catch(() => {});
  while (!isDone) await clock.advance(1_000);
  return await work;
}

const FAULTS = ["down", "slow", "no leader", "refusing"] as const;

/** A RabbitMQ with one quorum queue, `q`. */
class Rabbit {
  ready = 0;
  unacked = 0;
  heldBack = 0;
  fault: typeof FAULTS[number] | undefined;
  onRequest = () => {};
  readonly exclusive: string[] = [];
  /** As in RabbitMQ, it starts at 0, and only a leader updates it. */
  #listedTotal = 0;

  constructor(readonly clock: Clock) {
    const tick = () => {
      if (this.fault === undefined) this.#listedTotal = this.total;
      clock.setTimeout(tick, 5_000);
    };
    clock.setTimeout(tick, 5_000);
  }

  get total(): number {
    return this.ready + this.unacked + this.heldBack;
  }

  readonly api = {
    name: "the API",
    get: (_path: string): Promise<unknown> =>
      Promise.resolve((this.fault === "down" ? [] : ["q", ...this.exclusive])
        .map((name) => ({ vhost: "/", name, type: "quorum", messages: this.#listedTotal }))),
  } as ManagementApi;

  async broker(): Promise<Broker> {
    const broker = new Broker(parseBrokerUrl("amqp://rabbit", "FROM"), {
      dialer: { connect: () => Promise.resolve(this.#connect()) },
      clock: this.clock,
      timeoutMs: 2_000,
      signal: new AbortController().signal,
      credentialsOf: () => ({ user: "", password: "" }),
    });
    await broker.identify();
    return broker;
  }

  #connect(): ByteStream {
    const [parser, pipe] = [new FrameParser(), new TransformStream<Uint8Array, Uint8Array>()];
    const [reader, writer] = [pipe.readable.getReader(), pipe.writable.getWriter()];
    let [isGreeted, prefetch, delivered, acked, published] = [false, 0, 0, 0, 0];
    let consumerTag: string | undefined;
    const send = (fields: object, hasContent = false) => {
      const [frames, method] = [new FrameWriter(), fields as Method];
      if (hasContent) frames.content(1, method, NO_PROPERTIES, NO_BYTES);
      else frames.method(method.kind.startsWith("connection") ? 0 : 1, method);
      writer.write(frames.written().slice()).catch(() => {});
    };
    const deliver = (fields: object) => {
      this.ready--;
      this.unacked++;
      const route = { exchange: "", routingKey: "q", redelivered: false };
      send({ ...fields, ...route, deliveryTag: ++delivered }, true);
    };
    const requeue = () => {
      this.ready += delivered - acked;
      this.unacked -= delivered - acked;
      [delivered, acked, consumerTag] = [0, 0, undefined];
    };
    const fail = (kind: string, replyCode: number) =>
      send({ kind, replyCode, replyText: this.fault, classId: 0, methodId: 0 });
    const handle = (method: Method) => {
      const { kind } = method;
      const ok = (fields = {}) => send({ kind: `${kind}-ok`, ...fields });
      const counts = (messageCount: number, consumerCount: number) =>
        ok({ queue: "q", messageCount, consumerCount });
      if (["basic.get", "basic.consume", "basic.ack"].includes(kind)) {
        if (this.fault === "no leader") return;
        if (this.fault === "down") return fail("connection.close", ReplyCode.INTERNAL_ERROR);
        if (this.fault === "refusing") return fail("channel.close", ReplyCode.ACCESS_REFUSED);
      }
      switch (method.kind) {
        case "connection.start-ok":
          return send({ kind: "connection.tune", channelMax: 0, frameMax: 0, heartbeat: 0 });
        case "connection.tune-ok":
        case "channel.close-ok":
          return;
        case "queue.declare":
          if (method.exclusive) this.exclusive.push(method.queue);
          if (this.fault === "slow") return void this.clock.setTimeout(() => counts(0, 0), 250);
          // A canceled consumer counts for as long as it holds messages.
          return this.fault
            ? counts(0, 0)
            : counts(this.ready, this.unacked > 0 || consumerTag ? 1 : 0);
        case "basic.get":
          if (this.ready === 0) return send({ kind: "basic.get-empty" });
          return deliver({ kind: "basic.get-ok", messageCount: 0 });
        case "basic.qos":
          prefetch = method.prefetchCount;
          return ok();
        case "basic.consume":
          return ok({ consumerTag: consumerTag = method.consumerTag });
        case "basic.cancel":
          ok({ consumerTag });
          return void (consumerTag = undefined);
        case "basic.ack":
          this.unacked -= method.deliveryTag - acked;
          return void (acked = method.deliveryTag);
        case "basic.publish":
          this.ready++;
          return void this.clock.setTimeout(() => {
            this.onRequest();
            send({ kind: "basic.ack", deliveryTag: ++published, multiple: false });
          }, 1);
        case "channel.close":
          requeue();
          return ok();
        default:
          return ok();
      }
    };
    return {
      remoteAddress: "rabbit",
      close() {
        requeue();
        reader.cancel().catch(() => {});
      },
      async read(buffer) {
        const { value } = await reader.read();
        if (value !== undefined) buffer.set(value);
        return value?.length ?? null;
      },
      write: (bytes) => {
        if (!isGreeted) {
          isGreeted = true;
          const serverProperties = new Map([["product", "RabbitMQ"], ["version", "4.2.5"]]);
          const rest = {
            versionMajor: 0,
            versionMinor: 9,
            mechanisms: NO_BYTES,
            locales: NO_BYTES,
          };
          send({ kind: "connection.start", serverProperties, ...rest });
          return Promise.resolve(PROTOCOL_HEADER.length);
        }
        const space = parser.space();
        const count = Math.min(space.length, bytes.length);
        space.set(bytes.subarray(0, count));
        parser.filled(count);
        while (parser.next()) {
          if (parser.type !== FrameType.method) continue;
          const method = readMethod(parser.payload);
          if (method.kind !== "basic.publish") this.onRequest();
          handle(method);
          const isUp = this.fault === undefined || this.fault === "slow";
          while (isUp && consumerTag && this.ready > 0 && delivered - acked < prefetch) {
            deliver({ kind: "basic.deliver", consumerTag });
          }
        }
        return Promise.resolve(count);
      },
    };
  }
}

interface Scenario extends Partial<Pick<Rabbit, "ready" | "unacked" | "heldBack">> {
  readonly hasApi: boolean;
  readonly mayHoldBack?: boolean;
  /** Called before each request to either broker, and before each confirm. */
  onRequest?(source: Rabbit, phase: string): void;
}

async function migrate({ hasApi, mayHoldBack = false, onRequest, ...counts }: Scenario) {
  const clock = new ManualClock();
  const [from, to] = [Object.assign(new Rabbit(clock), counts), new Rabbit(clock)];
  const queue: MovedQueue = { vhost: "/", name: "q", label: "q", mayHoldBack };
  const work = async () => {
    await using source = await from.broker();
    await using target = await to.broker();
    const listing = hasApi ? new QueueListing(from.api, clock) : undefined;
    const { signal } = new AbortController();
    const options = { source, target, clock, listing, signal, timeoutMs: 2_000, acceptLoss: false };
    const move = new QueueMove(queue, options);
    from.onRequest = to.onRequest = () => onRequest?.(from, move.state.phase.kind);
    await new Migration([move], { ...options, follow: false, onWait() {}, onStop() {} }).run();
    move.apply({ kind: "counted", remainder: (await takeCensus([queue], options)).get(queue)! });
    return moveReport([move.state], options, false).exitCode;
  };
  return { exitCode: await finish(clock, work()), left: from.total, stored: to.total };
}

for (const hasApi of [true, false]) {
  const mode = hasApi ? "with the API" : "without the API";

  for (const fault of FAULTS) {
    Deno.test(`exit code 0 means that nothing is left, ${mode}: the source is ${fault}`, async () => {
      const phases = new Set<string>();
      for (let at = 0, requests = Infinity; at <= requests; at++) {
        // The fault lasts, or ends a few requests later.
        for (const length of [3, Infinity]) {
          requests = 0;
          const { exitCode, left, stored } = await migrate({
            hasApi,
            ready: 20,
            onRequest(source, phase) {
              if (requests === at) phases.add(phase);
              source.fault = requests >= at && requests < at + length ? fault : undefined;
              requests++;
            },
          });
          const context = `from request ${at}, for ${length}: exit code ${exitCode}, ${left} left`;
          assert(exitCode !== ExitCode.ok || left === 0, context);
          assert(stored + left >= 20, context);
          if (at === 0 && length === Infinity) assertEquals(exitCode, ExitCode.refused);
          if (at >= requests) assertEquals(exitCode, ExitCode.ok);
        }
      }
      assert(phases.isSupersetOf(new Set(["idle", "consuming", "confirming", "stopped"])));
    });
  }

  Deno.test(`a slow queue does not hide its consumer's unacked messages, ${mode}`, async () => {
    const onRequest = (source: Rabbit) => void (source.fault = "slow");
    const { exitCode } = await migrate({ hasApi, unacked: 1, onRequest });
    assertEquals(exitCode, ExitCode.refused);
  });

  Deno.test(`dead letters that a queue holds back prevent exit code 0, ${mode}`, async () => {
    const { exitCode } = await migrate({ hasApi, heldBack: 15, mayHoldBack: !hasApi });
    assertEquals(exitCode, hasApi ? ExitCode.failed : ExitCode.refused);
  });
}

Deno.test("the management API of another cluster is rejected", async () => {
  const clock = new ManualClock();
  const [own, other] = [new Rabbit(clock), new Rabbit(clock)];
  await using source = await own.broker();
  const check = ({ api }: Rabbit) => checkCluster(source, api, new QueueListing(api, clock), "/");
  await check(own);
  await assertRejects(() => check(other), BrokerError, "is not the management API of RabbitMQ");
});

Deno.test("a classic queue is counted again after the wait for a quorum queue", async () => {
  const clock = new ManualClock();
  const rabbit = new Rabbit(clock);
  const [classic, quorum] = ["classic", "quorum"].map((label) => ({
    vhost: "/",
    name: "q",
    label,
  }));
  const listing = {
    of: ({ label }: MovedQueue) => Promise.resolve({ type: label, messages: 0 }),
  } as unknown as QueueListing;
  clock.setTimeout(() => rabbit.ready++, 4_000);
  const work = async () => {
    await using source = await rabbit.broker();
    const { signal } = new AbortController();
    return await takeCensus([classic!, quorum!], { source, clock, listing, signal, timeoutMs: 0 });
  };
  assertEquals((await finish(clock, work())).get(classic!)!.kind, "left");
});
