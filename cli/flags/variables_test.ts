import { assertEquals, assertStringIncludes } from "@std/assert";
import { flowmq, withDirectory, withNode } from "../_testing.ts";
import { commands } from "../commands/mod.ts";
import { nodeSettings } from "../commands/serve.ts";
import { MemoryTerminal } from "../terminal/_memory_terminal.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { clientFlags } from "./common_arguments.ts";
import { variablesOf } from "./variables.ts";

Deno.test("only the flags of connections and nodes have variables", () => {
  const shared = [...variablesOf(clientFlags), ...variablesOf(nodeSettings)];
  const all = new Set(commands.flatMap(({ flags }) => variablesOf(flags)));
  assertEquals([...all].filter((name) => !shared.includes(name)).sort(), [
    "FLOWMQ_BASE_PORT",
    "FLOWMQ_CONFIG",
    "FLOWMQ_NODES",
    "FLOWMQ_POST_CA",
    "FLOWMQ_POST_HEADER",
    "FLOWMQ_POST_HEADER_FILE",
    "FLOWMQ_POST_SECRET",
    "FLOWMQ_POST_SECRET_FILE",
    "FLOWMQ_RABBITMQ_CA",
    "FLOWMQ_RABBITMQ_PASSWORD",
    "FLOWMQ_RABBITMQ_PASSWORD_FILE",
    "FLOWMQ_SECURE",
  ]);
});

Deno.test("a command that declares its own connection flag still reads the variable", () => {
  const unread = commands.flatMap(({ name, flags }) =>
    Object.entries(flags).filter(([key, { variable }]) => key in clientFlags && !variable)
      .map(([key]) => `${name}: ${key}`)
  );
  assertEquals(unread, []);
});

Deno.test("a variable that is named after any other flag stops the command", () =>
  withNode(async (call) => {
    const run = (line: string, variables: Record<string, string>) =>
      call(line, new MemoryTerminal({ variables }));
    await call("pub jobs a");
    assertEquals(await run("sub jobs --no-wait", { FLOWMQ_EXEC: "./work.sh" }), {
      code: ExitCode.usage,
      stdout: "",
      stderr: [
        "flowmq: FLOWMQ_EXEC is set, but does not apply to flowmq sub: pass --exec, or unset FLOWMQ_EXEC",
      ],
    });
    assertEquals((await run("queue rm jobs", { FLOWMQ_IF_EMPTY: "1" })).code, ExitCode.usage);

    // FLOWMQ_JOIN is a node's variable, and the others are off, empty or overridden.
    const harmless = { FLOWMQ_JOIN: "a:1", FLOWMQ_JSON: "0", FLOWMQ_TTL: "", FLOWMQ_DELAY: "1h" };
    assertEquals((await run("pub jobs b --delay 0s", harmless)).code, ExitCode.ok);
    assertEquals((await call("sub jobs --no-wait")).stdout, "a\nb\n");
  }));

Deno.test("a misspelled or restricting variable stops a command before it deletes", () =>
  withNode(async (call) => {
    const run = (line: string, name: string) =>
      call(line, new MemoryTerminal({ variables: { [name]: "1" } }));
    await call("pub jobs a");
    for (const name of ["FLOWMQ_DRY_RUN", "FLOWMQ_DRYRUN", "FLOWMQ_DRY_RUM"]) {
      for (const line of ["queue purge jobs", "queue rm jobs"]) {
        const { code, stderr } = await run(line, name);
        assertEquals(code, ExitCode.usage);
        assertStringIncludes(stderr.join(), `it has no --dry-run, so unset ${name}`);
      }
    }
    assertEquals((await run("queue rm jobs", "FLOWMQ_IF_EMPTI")).code, ExitCode.usage);
    for (const name of ["FLOWMQ_LIMIT", "FLOWMQ_REASON"]) {
      assertEquals((await run("queue dlq purge jobs", name)).code, ExitCode.usage);
    }
    assertEquals((await run("restore all.backup --replace", "FLOWMQ_QUEUES")).code, ExitCode.usage);
    assertEquals((await run("queue rm jobs", "FLOWMQ_TIMEUOT")).code, ExitCode.usage);
    const { code, stderr } = await run("sub jobs --no-wait", "FLOWMQ_CUONT");
    assertEquals(code, ExitCode.usage);
    assertStringIncludes(stderr.join(), "pass --count, or unset FLOWMQ_CUONT");
    assertEquals((await call("sub jobs --no-wait")).stdout, "a\n");
  }));

Deno.test("config check warns of unexpanded variables, as serve does", () =>
  withDirectory(async (directory) => {
    const path = `${directory}/flowmq.toml`;
    await Deno.writeTextFile(path, 'advertise = "$HOST:7400"\nadmin-token-file = "keys/$NAME"\n');
    const { code, stdout, stderr } = await flowmq(["config", "check", path]);
    assertEquals([code, stderr.length], [ExitCode.ok, 2]);
    assertStringIncludes(stderr[0]!, `$HOST in ${path}:1 is not expanded`);
    assertStringIncludes(stdout, "no errors, 2 warnings");
  }));
