import { assertEquals } from "@std/assert";
import { denoClock } from "../../runtime/platforms/deno_client_runtime.ts";
import { BulkyReads } from "./bulky_reads.ts";
import type { ClientLink } from "../cluster/client_link.ts";

/** A client that reads its pending bytes only when the test says so. */
function slowClient() {
  let taken = Promise.withResolvers<void>();
  const link = {
    closed: false,
    waitingBytes: 0,
    send: (bytes: Uint8Array) => void (link.waitingBytes += bytes.length),
    flushed: () => taken.promise,
  };
  const take = () => {
    link.waitingBytes = 0;
    taken.resolve();
    taken = Promise.withResolvers<void>();
  };
  return { link: link as unknown as ClientLink & { closed: boolean }, take };
}

async function runMicrotasks(): Promise<void> {
  for (let i = 0; i < 20; i++) await new Promise((resolve) => setTimeout(resolve, 0));
}

Deno.test("reads pause while the client does not read its large responses", async () => {
  const reads = new BulkyReads(denoClock);
  const { link, take } = slowClient();
  let count = 0;
  for (let i = 0; i < 100; i++) {
    reads.add(link, (watched) => {
      count++;
      watched.send(new Uint8Array(3 << 20));
    });
  }
  await runMicrotasks();
  assertEquals(count, 4);
  take();
  await runMicrotasks();
  assertEquals(count, 8);
  // Reads of a disconnected client are dropped.
  link.closed = true;
  take();
  await runMicrotasks();
  assertEquals(count, 8);
});

Deno.test("small responses do not block, and requests beyond the queue limit are rejected", async () => {
  const reads = new BulkyReads(denoClock);
  const { link } = slowClient();
  const seen: number[] = [];
  const silent: ClientLink[] = [];
  for (let i = 0; i < 4; i++) reads.add(link, (watched) => silent.push(watched));
  let taken = 0;
  while (
    reads.add(link, (watched) => {
      seen.push(seen.length);
      watched.send(new Uint8Array(1));
    })
  ) taken++;
  assertEquals([taken, seen.length], [10_000, 0]);
  silent[0]!.send(new Uint8Array(1));
  while (seen.length < taken) await runMicrotasks();
});
