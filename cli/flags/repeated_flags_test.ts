import { assertEquals, assertMatch } from "@std/assert";
import { withNode } from "../_testing.ts";
import { commands } from "../commands/mod.ts";
import { parseArguments } from "./arguments.ts";
import { repeatedFlagProblems } from "./repeated_flags.ts";

function problemsOf(name: string, line: string): string {
  const command = commands.find((one) => one.name === name)!;
  const { given } = parseArguments(line.split(" "), command, () => undefined);
  return repeatedFlagProblems(command.flags, given).join("\n");
}

Deno.test("a flag that takes one value and is given several is reported", () => {
  assertEquals(
    problemsOf("serve", "--amqp 127.0.0.1:5672 --amqp 127.0.0.1:5673"),
    "--amqp is given 2 times, but takes one value: pass it once",
  );
  assertMatch(problemsOf("user add", "app --allow publish --allow consume"), /with commas$/);
  assertMatch(
    problemsOf("pub", "jobs x --key a --key b"),
    /^--key is given 2 times, but takes one value: pass it once$/,
  );
  assertEquals(problemsOf("pub", "jobs x --key a --key a -H a:1 -H b:2"), "");
});

Deno.test("a command fails instead of ignoring the first value of a repeated flag", () =>
  withNode(async (call) => {
    const { code, stderr } = await call("pub jobs x --key a --key b");
    assertEquals(code, 2);
    assertMatch(stderr.join(), /--key is given 2 times/);
  }));
