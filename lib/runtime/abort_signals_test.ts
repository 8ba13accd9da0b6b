import { assertEquals } from "@std/assert";
import { getEventListeners } from "node:events";
import { addAbortCallback, forwardAborts, removeAbortCallback } from "./abort_signals.ts";

Deno.test("many callbacks on one signal share one listener, which is removed afterward", () => {
  const source = new AbortController();
  const { signal } = source;
  const listeners = () => getEventListeners(signal, "abort").length;
  const called: number[] = [];
  const callbacks = Array.from({ length: 50 }, (_, i) => () => void called.push(i));
  for (const callback of callbacks) addAbortCallback(signal, callback);
  assertEquals(listeners(), 1);
  for (const callback of callbacks) removeAbortCallback(signal, callback);
  assertEquals(listeners(), 0);

  const [first, second, third] = callbacks as [() => void, () => void, () => void];
  const takeBack = () => removeAbortCallback(signal, second);
  for (const callback of [takeBack, first, second, third]) addAbortCallback(signal, callback);
  source.abort();
  assertEquals(called, [0, 2], "a callback removed by another is skipped");
});

Deno.test("forwardAborts() propagates abort reasons until it is stopped", () => {
  const [one, other, late] = [1, 2, 3].map(() => new AbortController()) as [
    AbortController,
    AbortController,
    AbortController,
  ];
  const follower = new AbortController();
  const end = forwardAborts(follower, one.signal, undefined, other.signal);
  other.abort("enough");
  one.abort("too late");
  assertEquals(follower.signal.reason, "enough");
  end();

  const unmoved = new AbortController();
  forwardAborts(unmoved, late.signal)();
  late.abort();
  assertEquals(unmoved.signal.aborted, false);

  const behind = new AbortController();
  forwardAborts(behind, late.signal, other.signal);
  assertEquals(behind.signal.reason, late.signal.reason, "it was aborted before");
});
