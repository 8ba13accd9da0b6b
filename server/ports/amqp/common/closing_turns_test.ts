import { assertEquals } from "@std/assert";
import { runMicrotasks } from "../../../../lib/runtime/_testing.ts";
import { CLOSING_MAX, ClosingTurns } from "./closing_turns.ts";

Deno.test("a user's channels close in turns, without delaying those of other users", async () => {
  const turns = new ClosingTurns();
  const started = new Map<string, () => void>();
  const close = (user: string, name: string, consumers: number) =>
    turns.run(user, consumers, () => new Promise((resolve) => started.set(name, resolve)));
  const all = [
    close("shop", "first", CLOSING_MAX - 1),
    close("shop", "large", 2 * CLOSING_MAX),
    close("shop", "small", 1),
    close("bank", "other", 1),
  ];
  const finish = async (name: string) => {
    started.get(name)!();
    started.delete(name);
    await runMicrotasks();
    return [...started.keys()];
  };
  assertEquals([...started.keys()], ["first", "other"]);
  assertEquals(await finish("other"), ["first"]);
  assertEquals(await finish("first"), ["large"]);
  assertEquals(await finish("large"), ["small"]);
  await finish("small");
  await Promise.all(all);
});
