import { assertEquals } from "@std/assert";
import type { Method } from "../codec/mod.ts";
import { Confirms } from "./confirms.ts";

Deno.test("a multiple ack never covers a publish that is unconfirmed or not yet nacked", () => {
  const sent: string[] = [];
  const confirms = new Confirms({
    send(method: Method): void {
      if (method.kind !== "basic.ack" && method.kind !== "basic.nack") return;
      sent.push(`${method.kind.slice(6)} ${method.multiple ? "to " : ""}${method.deliveryTag}`);
    },
  });
  for (let i = 0; i < 7; i++) confirms.add();
  for (const tag of [3, 1, 6, 5]) confirms.ack(tag);
  confirms.nack(2);
  confirms.flush();
  assertEquals(sent.splice(0), ["nack 2", "ack to 3", "ack 6", "ack 5"]);
  confirms.ack(4);
  confirms.flush();
  confirms.flush();
  assertEquals(sent, ["ack 4"]);
});
