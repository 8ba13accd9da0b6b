import { assertEquals, assertInstanceOf } from "@std/assert";
import { ErrorCode } from "../../lib/wire/mod.ts";
import { FlowMQError, RequestTimeoutError } from "../common/errors.ts";
import { clientLimits } from "../common/options.ts";
import { FakeNetwork } from "../_testing.ts";
import { isTemporaryRejection, SendBackoff } from "./send_backoff.ts";

const full = new FlowMQError("It is full", { code: ErrorCode.queueFull });
const busy = new FlowMQError("It is busy", { code: ErrorCode.overloaded });

Deno.test("a pause ends once, and the backoff resets when the broker accepts a batch", async () => {
  const { clock, runtime } = new FakeNetwork(0);
  const pause = new SendBackoff({ ...runtime, random: () => 0.999 });
  let ends = 0;
  const lengthOf = async () => {
    const begunMs = clock.monotonic();
    const endsBefore = ends;
    for (const _ of [1, 2]) pause.begin(() => ends++);
    while (pause.isPaused) await clock.advance(1);
    assertEquals(ends, endsBefore + 1);
    return clock.monotonic() - begunMs;
  };
  const first = await lengthOf();
  let last = first;
  for (let i = 0; i < 40; i++) last = await lengthOf();
  assertEquals([first <= 2 * clientLimits.backoff.msMin, last > 10 * first], [true, true]);
  pause.reset();
  assertEquals(await lengthOf(), first);
  pause.begin(() => ends++);
  pause.cancel();
  assertEquals([pause.isPaused, clock.timerCount], [false, 0]);
});

Deno.test("a timeout error reports the rejection, if an operator can act on it", () => {
  const pause = new SendBackoff(new FakeNetwork(0).runtime);
  const cause = new Error("The connection is lost");
  const lateError = () => pause.timeoutError("publish", 5, { maybeApplied: true, cause });
  assertInstanceOf(lateError(), RequestTimeoutError);
  assertEquals(lateError().cause, cause);
  pause.begin(() => {}, full);
  assertEquals(lateError().message, "Cannot publish within 5 ms. It is full");
  assertEquals([lateError().code, lateError().maybeApplied], [ErrorCode.queueFull, true]);
  pause.begin(() => {});
  assertEquals(pause.rejection, full, "a missing batch is no other reason");
  pause.begin(() => {}, busy);
  assertInstanceOf(lateError(), RequestTimeoutError);
  assertEquals(lateError().cause, busy);
  pause.reset();
  assertEquals(pause.rejection, undefined);
});

Deno.test("only capacity and overload errors are temporary", () => {
  const others = [ErrorCode.messageTooLarge, ErrorCode.sequenceGap, ErrorCode.permissionDenied];
  const errors = others.map((code) => new FlowMQError("", { code }));
  assertEquals([full, busy, ...errors].map(isTemporaryRejection), [
    true,
    true,
    false,
    false,
    false,
  ]);
});
