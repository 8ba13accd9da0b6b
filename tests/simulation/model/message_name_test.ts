import { assertEquals } from "@std/assert";
import { nameInBody, nameOfAlive, nameOfDead, nameOfReplay } from "./message_name.ts";

const death = {
  queue: "q",
  partition: 0,
  offset: 7,
  deliveryCount: 1,
  reason: "rejected",
} as const;

Deno.test("a message named after a dead letter keeps its name when it is dead-lettered and replayed", () => {
  const name = `${nameInBody(nameOfDead(nameOfReplay("first", "q/0/1"), death))}>0`;
  assertEquals(nameOfAlive(nameOfDead(name, death)), name);
  assertEquals(nameOfReplay(name, "q/0/9"), `${name}~q/0/9`);
});
