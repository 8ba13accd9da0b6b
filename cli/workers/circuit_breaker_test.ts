import { assertEquals } from "@std/assert";
import { ManualClock } from "../../lib/runtime/_testing.ts";
import { CircuitBreaker } from "./circuit_breaker.ts";

Deno.test("an open breaker admits single probes with backoff, and everything once it closes", async () => {
  const clock = new ManualClock();
  const breaker = new CircuitBreaker(clock, () => 1);
  const admittedAt: number[] = [];
  for (let i = 0; i < 12; i++) {
    breaker.open();
    void breaker.admit().then(() => admittedAt.push(clock.monotonic()));
  }
  await clock.advance(35_000);
  assertEquals(admittedAt.splice(0), [100, 300, 700, 1_500, 3_100, 6_300, 12_700, 22_700, 32_700]);
  breaker.close();
  await clock.advance(0);
  assertEquals([admittedAt.splice(0), clock.timerCount], [[35_000, 35_000, 35_000], 0]);
  breaker.open();
  void breaker.admit().then(() => admittedAt.push(clock.monotonic()));
  await clock.advance(1_000);
  assertEquals(admittedAt, [35_100]);
});

Deno.test("an aborted request stops waiting for the breaker", async () => {
  const clock = new ManualClock();
  const breaker = new CircuitBreaker(clock, () => 1);
  const stop = new AbortController();
  breaker.open();
  const admitted = breaker.admit(stop.signal);
  stop.abort();
  assertEquals([await admitted, clock.timerCount], [false, 0]);
});
