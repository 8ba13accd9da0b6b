import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { assert, nat, property, string } from "fast-check";
import { unicodeText } from "../tests/unicode_text.ts";
import { ManualClock, outcomeOf } from "../lib/runtime/_testing.ts";
import { formatAddress } from "../lib/runtime/address.ts";
import { denoClock } from "../lib/runtime/platforms/deno_client_runtime.ts";
import {
  anyWithGracePeriod,
  Backoff,
  sleep,
  untilAborted,
  withTimeout,
} from "../lib/runtime/waiting.ts";
import { resolveOptions } from "./common/options.ts";
import { fnv1a, partitionOfKey } from "../lib/wire/mod.ts";
import { parseServer, parseServers } from "./cluster/servers.ts";
import { atEndOfTurn } from "./common/turn.ts";

Deno.test("parseServer() parses hostnames, IPv4 and IPv6, and rejects anything else", () => {
  assertEquals(parseServer("broker"), { hostname: "broker", port: 7400 });
  assertEquals(parseServer(" 10.1.2.3:80 "), { hostname: "10.1.2.3", port: 80 });
  assertEquals(parseServer("[fe80::1]:7410"), { hostname: "fe80::1", port: 7410 });
  assertEquals(formatAddress(parseServer("[fe80::1]")), "[fe80::1]:7400");
  for (const text of ["", "a b", "a:", "a:0", "a:65536", "fe80::1", "[nothex]:1", "a:b"]) {
    assertThrows(() => parseServer(text), TypeError, "127.0.0.1:7400");
  }
  assertEquals(parseServers("a:1, b:2,").map(formatAddress), ["a:1", "b:2"]);
  assertEquals(parseServers(["a:1"]).map(formatAddress), ["a:1"]);
  assertThrows(() => parseServers(" , "), TypeError, "without a server address");
  const places = {
    "http://node:7401": "node:7401 http://node:7401/v1/socket",
    "wss://a.example/queues/": "a.example:443 https://a.example/queues/v1/socket",
    "HTTP://[::1]": "[::1]:80 http://[::1]/v1/socket",
  };
  for (const [text, place] of Object.entries(places)) {
    const server = parseServer(text);
    assertEquals(`${formatAddress(server)} ${server.url}`, place);
  }
  for (const text of ["http://", "http://me:secret@a", "https://a/?token=secret"]) {
    const { message } = assertThrows(() => parseServer(text), TypeError, "http://127.0.0.1:7401");
    assertEquals(message.includes("secret"), false);
  }
});

Deno.test("fnv1a() is FNV-1a over UTF-8", async () => {
  // The published test vectors of the function.
  assertEquals(fnv1a(""), 0x811c9dc5);
  assertEquals(fnv1a("a"), 0xe40c292c);
  assertEquals(fnv1a("foobar"), 0xbf9cf968);
  const plainly = (text: string) => {
    let hash = 0x811c9dc5n;
    for (const byte of new TextEncoder().encode(text)) {
      hash = ((hash ^ BigInt(byte)) * 0x01000193n) & 0xffff_ffffn;
    }
    return Number(hash);
  };
  await assert(property(unicodeText(), (text: string) => {
    assertEquals(fnv1a(text), plainly(text));
  }));
});

Deno.test("partitionOfKey() spreads keys over all partitions", async () => {
  await assert(property(nat({ max: 30 }), (extra: number) => {
    const count = extra + 1;
    const used = new Set<number>();
    for (let i = 0; i < 1_000; i++) used.add(partitionOfKey(`key-${i}`, count));
    assertEquals(used.size, count);
  }));
});

Deno.test("partitionOfKey() matches docs/internals/protocol.md", async () => {
  const plainly = (key: string, count: number) => {
    const u32 = (value: bigint) => value & 0xffff_ffffn;
    let hash = BigInt(fnv1a(key));
    for (let partition = 0n;;) {
      hash = u32(hash + 0x9e37_79b9n);
      hash = u32((hash ^ (hash >> 16n)) * 0x85eb_ca6bn);
      hash = u32((hash ^ (hash >> 13n)) * 0xc2b2_ae35n);
      hash ^= hash >> 16n;
      const next = ((partition + 1n) << 32n) / (hash + 1n);
      if (next >= BigInt(count)) return Number(partition);
      partition = next;
    }
  };
  assertEquals(["", "a", "foobar"].map((key) => partitionOfKey(key, 8)), [0, 4, 7]);
  await assert(
    property(unicodeText(), nat({ max: 1_023 }), (key: string, less: number) => {
      assertEquals(partitionOfKey(key, less + 1), plainly(key, less + 1));
    }),
  );
});

Deno.test("partitionOfKey() moves a key to a new partition or not at all", async () => {
  const count = nat({ max: 500 });
  await assert(property(string(), count, count, (key: string, few: number, more: number) => {
    const before = partitionOfKey(key, few + 1);
    const after = partitionOfKey(key, few + 1 + more);
    assertEquals(after === before || after > few, true);
  }));
});

Deno.test("Backoff grows to its maximum delay, with jitter, and resets", () => {
  const backoff = new Backoff({ msMin: 10, msMax: 50, factor: 2 }, () => 0.999_999);
  const rounded = () => Math.round(backoff.next());
  assertEquals([rounded(), rounded(), rounded(), rounded(), rounded()], [10, 20, 40, 50, 50]);
  backoff.reset();
  assertEquals(rounded(), 10);
  assertEquals(new Backoff({ msMin: 10, msMax: 50, factor: 2 }, () => 0).next(), 5);
});

Deno.test("sleep() resolves on time, or rejects with the signal's reason and clears its timer", async () => {
  const clock = new ManualClock();
  const slept = sleep(clock, 100);
  await clock.advance(100);
  await slept;
  const controller = new AbortController();
  const interrupted = sleep(clock, 100, controller.signal);
  controller.abort(new Error("stop"));
  await assertRejects(() => interrupted, Error, "stop");
  assertEquals(clock.timerCount, 0);
  await assertRejects(() => sleep(clock, 100, controller.signal), Error, "stop");
});

Deno.test("a timer beyond the system's maximum delay does not fire immediately", async () => {
  let isOver = false;
  const timer = denoClock.setTimeout(() => isOver = true, Number.MAX_SAFE_INTEGER);
  await new Promise<void>((resolve) => denoClock.setTimeout(resolve, 20));
  denoClock.clearTimeout(timer);
  assertEquals(isOver, false);
});

Deno.test("untilAborted() follows its promise until the signal aborts", async () => {
  const controller = new AbortController();
  assertEquals(await untilAborted(Promise.resolve(5), controller.signal), 5);
  await assertRejects(
    () => untilAborted(Promise.reject(new Error("bad")), controller.signal),
    Error,
    "bad",
  );
  const never = untilAborted(new Promise<void>(() => {}), controller.signal);
  controller.abort(new Error("stop"));
  await assertRejects(() => never, Error, "stop");
});

Deno.test("withTimeout() follows its promise until the timeout, and leaks no timer", async () => {
  const clock = new ManualClock();
  assertEquals(await withTimeout(Promise.resolve(5), clock, 100, "late"), 5);
  await assertRejects(
    () => withTimeout(Promise.reject(new Error("bad")), clock, 100, "late"),
    Error,
    "bad",
  );
  assertEquals(clock.timerCount, 0);
  const slow = outcomeOf(withTimeout(new Promise<void>(() => {}), clock, 100, "late"));
  await clock.advance(99);
  assertEquals(slow, {});
  await clock.advance(1);
  assertEquals([slow.value, clock.timerCount], ["late", 0]);
});

Deno.test("anyWithGracePeriod() waits until one promise fails, and only briefly after that", async () => {
  const clock = new ManualClock();
  const slow = sleep(clock, 1_000).then(() => "slow");
  const first = outcomeOf(anyWithGracePeriod([slow, new Promise<string>(() => {})], clock, 100));
  await clock.advance(999);
  assertEquals(first, {});
  await clock.advance(1);
  assertEquals([first.value, clock.timerCount], ["slow", 0]);
  const failing = sleep(clock, 200).then(() => Promise.reject(new Error("refused")));
  const late = outcomeOf<unknown>(anyWithGracePeriod([failing, new Promise(() => {})], clock, 100));
  await clock.advance(299);
  assertEquals(late, {});
  await clock.advance(1);
  assertEquals((late.error as unknown as AggregateError).errors.map(String), ["Error: refused"]);
  await assertRejects(() => anyWithGracePeriod([], clock, 100), AggregateError);
  assertEquals(clock.timerCount, 0);
});

Deno.test("atEndOfTurn() runs once, after all the work of a turn", async () => {
  let count = 0;
  const flushed: number[] = [];
  const add = async (hops: number) => {
    for (let i = 0; i < hops; i++) await Promise.resolve();
    if (count++ === 0) atEndOfTurn(() => count, () => flushed.push(count));
  };
  await Promise.all([add(0), add(2), add(5), add(8)]);
  await new Promise((resolve) => setTimeout(resolve, 0));
  assertEquals(flushed, [4]);
});

Deno.test("atEndOfTurn() flushes each batch separately, even one that starts as another ends", async () => {
  const ended: string[] = [];
  let long = 1;
  atEndOfTurn(() => long, () => ended.push("long"));
  atEndOfTurn(() => 1, () => {
    ended.push("short");
    atEndOfTurn(() => 1, () => ended.push("next"));
  });
  for (; long < 20; long++) await Promise.resolve();
  assertEquals(ended, ["short", "next"]);
  await new Promise((resolve) => setTimeout(resolve, 0));
  assertEquals(ended, ["short", "next", "long"]);
});

Deno.test("resolveOptions() fills in defaults and rejects out-of-range values", () => {
  const settings = resolveOptions({});
  assertEquals([settings.requestTimeoutMs, settings.windowBytes], [30_000, 8_388_608]);
  assertThrows(() => resolveOptions({ sessionTimeoutMs: 99 }), RangeError, "from 100");
  assertThrows(() => resolveOptions({ name: "n".repeat(256) }), RangeError, "255");
  for (const value of [0, -1, 1.5, NaN, Infinity]) {
    assertThrows(
      () => resolveOptions({ windowBytes: value }),
      RangeError,
      `but is ${value}`,
    );
  }
});
