import { assertEquals, assertMatch } from "@std/assert";
import { flowmq } from "../_testing.ts";
import { ExitCode } from "../terminal/exit_codes.ts";

const SECRET_FLAGS = [
  ["queue ls", "--token", "FLOWMQ_TOKEN"],
  ["sub jobs --post http://127.0.0.1:8000", "--post-secret", "FLOWMQ_POST_SECRET"],
  ["sub jobs --post http://127.0.0.1:8000", "--post-header", "FLOWMQ_POST_HEADER"],
  ["migrate amqp://127.0.0.1 amqp://127.0.0.1", "--rabbitmq-password", "FLOWMQ_RABBITMQ_PASSWORD"],
] as const;

Deno.test("a secret is refused as a flag's value, and the error names its variable and file flag", async () => {
  for (const [command, flag, variable] of SECRET_FLAGS) {
    for (const words of [[flag, "private"], [`${flag}=private`], [flag, "-private"]]) {
      const { code, stderr } = await flowmq([...command.split(" "), ...words]);
      assertEquals([code, stderr.join().includes("private")], [ExitCode.usage, false]);
      assertMatch(stderr[0]!, RegExp(`pass ${flag}-file FILE, or set ${variable}$`));
    }
  }
});

Deno.test("help and completions offer no flag for a secret", async () => {
  for (const [command, flag] of SECRET_FLAGS) {
    for (const words of [[...command.split(" "), "--help"], ["completion", "bash"]]) {
      const { stdout } = await flowmq(words);
      assertMatch(stdout, RegExp(`${flag}-file`));
      assertEquals(RegExp(`${flag}[^-]`).exec(stdout)?.[0], undefined);
    }
  }
});
