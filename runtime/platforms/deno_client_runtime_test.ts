import { assert, assertRejects } from "@std/assert";
import { denoTcp } from "./deno_client_runtime.ts";

Deno.test("a dial that is aborted just as it completes leaves no socket open", async () => {
  let abortedCount = 0;
  // The resource sanitizer reports the sockets that remain.
  for (let i = 0; i < 300; i++) {
    using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const controller = new AbortController();
    const dials = [1, 2, 3].map(() =>
      denoTcp.connect(listener.addr, controller.signal)
        .then((conn) => conn.close(), () => abortedCount++)
    );
    const endMs = performance.now() + i % 10 / 5;
    while (performance.now() < endMs) continue;
    for (let turn = 0; turn < i % 3; turn++) await new Promise((resolve) => setTimeout(resolve));
    controller.abort();
    await Promise.all(dials);
  }
  assert(abortedCount > 0);
});

Deno.test("a dial that is aborted just before the process stalls leaves no socket open", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  for (let i = 0; i < 6; i++) {
    const controller = new AbortController();
    const dial = denoTcp.connect(listener.addr, controller.signal);
    controller.abort();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 110);
    await assertRejects(() => dial, DOMException, "aborted");
    await new Promise((resolve) => setTimeout(resolve, i % 2));
  }
});
