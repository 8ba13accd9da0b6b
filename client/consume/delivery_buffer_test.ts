import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { assertEquals } from "@std/assert";
import type { Delivery } from "./delivery.ts";
import { DeliveryBuffer } from "./delivery_buffer.ts";

Deno.test("DeliveryBuffer does not retain a taken message while others remain", async () => {
  setFlagsFromString("--expose-gc");
  const collectGarbage = runInNewContext("gc") as () => void;
  const buffer = new DeliveryBuffer();
  const memories = Array.from({ length: 3 }, (_, offset) => {
    const delivery = { offset, claim: () => "granted" } as Delivery;
    buffer.push(delivery);
    return new WeakRef(delivery);
  });
  assertEquals(buffer.take()!.offset, 0);
  // A WeakRef keeps its target alive until the end of the turn.
  await new Promise((resolve) => setTimeout(resolve));
  collectGarbage();
  assertEquals(memories.map((memory) => memory.deref()?.offset), [undefined, 1, 2]);
  assertEquals(buffer.empty().map(({ offset }) => offset), [1, 2]);
});
