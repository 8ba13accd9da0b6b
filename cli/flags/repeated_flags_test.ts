import { assertEquals, assertMatch } from "@std/assert";
import { withNode } from "../_testing.ts";
import { commands } from "../commands/mod.ts";
import { parseArguments } from "./arguments.ts";
import { repeatedFlagWarnings } from "./repeated_flags.ts";

function warningsOf(name: string, line: string): string {
  const command = commands.find((one) => one.name === name)!;
  const { given } = parseArguments(line.split(" "), command, () => undefined);
  return repeatedFlagWarnings(command.flags, given).join("\n");
}

Deno.test("a flag that keeps only the last of several values causes a warning", () => {
  assertEquals(
    warningsOf("serve", "--amqp 127.0.0.1:5672 --amqp 127.0.0.1:5673"),
    '--amqp is given 2 times, and only the last value ("127.0.0.1:5673") is used: pass it once',
  );
  assertMatch(warningsOf("user add", "app --allow publish --allow consume"), /with commas$/);
  assertMatch(warningsOf("pub", "jobs x --token a --token b"), /the last value is used/);
  assertEquals(warningsOf("pub", "jobs x --key a --key a -H a:1 -H b:2"), "");
});

Deno.test("a command still runs with a repeated flag", () =>
  withNode(async (call) => {
    const { code, stderr } = await call("pub jobs x --key a --key b");
    assertEquals(code, 0);
    assertMatch(stderr.join(), /--key is given 2 times/);
  }));
