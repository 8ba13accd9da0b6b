import { assertEquals, assertRejects } from "@std/assert";
import { ManualClock, outcomeOf } from "../_testing.ts";
import { denoClock } from "./deno_client_runtime.ts";
import type { ByteStream, Dialer } from "../runtime.ts";
import { nameDialer } from "./name_dialer.ts";

/** A dialer that connects only to the `open` addresses and records every attempt. */
function fakeDialer(open: readonly string[]): { dialer: Dialer; dialled: string[] } {
  const dialled: string[] = [];
  const connect: Dialer["connect"] = ({ hostname, port }, signal) => {
    signal?.throwIfAborted();
    dialled.push(`${hostname} ${port}`);
    if (open.includes(hostname)) return Promise.resolve({ remoteAddress: hostname } as ByteStream);
    return Promise.reject(new Deno.errors.ConnectionRefused(`${hostname} refuses`));
  };
  return { dialer: { connect }, dialled };
}

Deno.test("nameDialer() tries all addresses of a name and does not resolve IP addresses", async () => {
  const { dialer, dialled } = fakeDialer(["10.0.0.2", "fd00::1"]);
  const names = nameDialer(dialer, () => Promise.resolve(["10.0.0.1", "10.0.0.2"]), denoClock);
  const streams = await Promise.all(
    ["node-2", "fd00::1", "10.0.0.2"].map((hostname) => names.connect({ hostname, port: 7402 })),
  );
  assertEquals(streams.map((s) => s.remoteAddress), ["10.0.0.2", "fd00::1", "10.0.0.2"]);
  assertEquals(dialled.filter((one) => one.startsWith("10.0.0.1")), ["10.0.0.1 7402"]);
  const nobody = nameDialer(dialer, () => Promise.resolve(["10.0.0.1"]), denoClock);
  const place = { hostname: "node-1", port: 7402 };
  await assertRejects(() => nobody.connect(place), Deno.errors.ConnectionRefused);
});

Deno.test("nameDialer() starts no second lookup of a name while the first hangs", async () => {
  const answers: ((addresses: string[]) => void)[] = [];
  const { dialer } = fakeDialer(["10.0.0.2"]);
  const names = nameDialer(
    dialer,
    () => new Promise((resolve) => answers.push(resolve)),
    denoClock,
  );
  const place = { hostname: "node-2", port: 7402 };
  for (let i = 0; i < 20; i++) {
    const late = new AbortController();
    const dial = names.connect(place, late.signal);
    late.abort(new Error("too late"));
    await assertRejects(() => dial, Error, "too late");
  }
  assertEquals(answers.length, 1);
  const dial = names.connect(place);
  answers[0]!(["10.0.0.2"]);
  assertEquals((await dial).remoteAddress, "10.0.0.2");
  void names.connect(place);
  assertEquals(answers.length, 2, "lookups are not cached, because addresses change");
});

Deno.test("nameDialer() moves on from an unresponsive address and keeps one connection", async () => {
  const clock = new ManualClock();
  const closed: string[] = [];
  const answers = new Map<string, (stream: ByteStream) => void>();
  const dialer: Dialer = {
    connect: ({ hostname }) => new Promise((resolve) => answers.set(hostname, resolve)),
  };
  const answer = (hostname: string) =>
    answers.get(hostname)!(
      { remoteAddress: hostname, close: () => closed.push(hostname) } as unknown as ByteStream,
    );
  const lookUp = () => Promise.resolve(["fd00::1", "fd00::2", "10.0.0.1"]);
  const dial = outcomeOf(nameDialer(dialer, lookUp, clock).connect({ hostname: "b", port: 1 }));
  await clock.advance(200);
  assertEquals([...answers.keys()], ["fd00::1"]);
  await clock.advance(100);
  assertEquals([...answers.keys()], ["fd00::1", "10.0.0.1"], "address families alternate");
  answer("10.0.0.1");
  await clock.advance(0);
  assertEquals(dial.value?.remoteAddress, "10.0.0.1");
  answer("fd00::1");
  await clock.advance(1_000);
  assertEquals([closed, answers.size, clock.timerCount], [["fd00::1"], 2, 0]);
});
