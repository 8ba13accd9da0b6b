import { assert, assertEquals, assertMatch, assertStringIncludes, assertThrows } from "@std/assert";
import { flowmq, withDirectory, withNode } from "../_testing.ts";
import { commands } from "../commands/mod.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { UsageError } from "../terminal/failures.ts";
import { MemoryTerminal } from "../terminal/memory_terminal.ts";
import { type ArgumentSpec, flagName } from "./arguments.ts";
import { type Flags, textFlag } from "./flags.ts";
import { checkIgnoredVariables, nonDestructiveCommands, reactionTo } from "./ignored_variables.ts";
import { variableName, variableOf } from "./variables.ts";

/** Checks a command without flags, with one variable set. */
function check(command: ArgumentSpec<Flags>, variable: string, value = "1"): string[] {
  const environment = (name: string) => name === variable ? value : undefined;
  return checkIgnoredVariables(command, new Map(), environment, []);
}

function withVariables(variables: Record<string, string>, stdin = ""): MemoryTerminal {
  return new MemoryTerminal({ variables, stdin });
}

Deno.test("every variable that a command does not read stops it, unless it is listed as harmless", () => {
  const stopping: string[] = [];
  for (const command of commands) {
    for (const key of Object.keys(command.flags)) {
      const variable = variableName(key);
      const reaction = variableOf(command.name, key) ? "none" : reactionTo(command.name, key);
      if (reaction !== "error") {
        assertEquals(check(command, variable).length, reaction === "warning" ? 1 : 0);
        continue;
      }
      assertThrows(() => check(command, variable), UsageError, `pass ${flagName(key)},`);
      if (key !== "dryRun") stopping.push(`${command.name} ${flagName(key)}`);
    }
  }
  assertEquals(
    stopping.sort(),
    [
      "batch create --unique",
      "batch seal --count",
      "cluster recover --discard-corrupt",
      "cluster recover --undo",
      "definitions apply --delete-messages",
      "definitions apply --prune",
      "definitions diff --delete-messages",
      "definitions diff --prune",
      "import --producer",
      "log skip --drop-partition",
      "policy set --limit",
      "policy set --pattern",
      "queue add --rate",
      "queue dlq redrive --rate",
      "queue edit --rate",
      "queue schedule add --unique",
      "restore --queue",
      "secure join-token --ends",
      "sub --post",
      "topic unsubscribe --header",
    ],
    "A new flag stops scripts that export its variable for another command. " +
      "Add it here, or to ignored_variables.ts if ignoring it is harmless",
  );
});

Deno.test("FLOWMQ_DRY_RUN stops every destructive command, and the others warn", () => {
  for (const command of commands) {
    assertEquals(check(command, "FLOWMQ_DRY_RUN", "false"), []);
    if (nonDestructiveCommands.has(command.name)) {
      assertMatch(check(command, "FLOWMQ_DRY_RUN")[0]!, /has no dry run/);
    } else assertThrows(() => check(command, "FLOWMQ_DRY_RUN"), UsageError, "FLOWMQ_DRY_RUN");
  }
  for (const name of nonDestructiveCommands) {
    assert(commands.some((command) => command.name === name), `unknown command ${name}`);
    assert(!/ (rm|purge|cancel|remove|replace|edit)$/.test(name), `${name} is destructive`);
  }
});

Deno.test("a new command stops for a variable that it does not read", () => {
  const command = { name: "queue trim", positionals: [], flags: { key: textFlag({ help: "" }) } };
  assertThrows(() => check(command, "FLOWMQ_KEY"), UsageError, "pass --key");
  assertThrows(() => check(command, "FLOWMQ_DRY_RUN"), UsageError, "no dry run");
});

Deno.test("a restore replaces nothing while FLOWMQ_QUEUE or FLOWMQ_DRY_RUN is set", () =>
  withDirectory((directory) =>
    withNode(async (call) => {
      const path = `${directory}/all.backup`;
      const variables = { FLOWMQ_QUEUE: "orders" };
      for (const queue of ["orders", "bills"]) await call(`pub ${queue} old`);
      const backup = await call(["backup", path], withVariables(variables));
      assertStringIncludes(backup.stderr[0]!, "FLOWMQ_QUEUE is ignored");
      await call("pub bills new");
      const restore = ["restore", path, "--replace"];
      for (const one of [variables, { FLOWMQ_DRY_RUN: "1" }]) {
        assertEquals((await call(restore, withVariables(one))).code, ExitCode.usage);
      }
      const explicit = await call([...restore, "--queue", "orders"], withVariables(variables));
      assertEquals(explicit.code, ExitCode.ok);
      assertEquals((await call("sub bills --no-wait")).stdout, "old\nnew\n");
    })
  ));

Deno.test("a misspelled variable stops a destructive command, unless its flag is passed", () =>
  withNode(async (call) => {
    await call("pub jobs a");
    for (const name of ["FLOWMQ_IF_EMTPY", "FLOWMQ_IFEMPTY", "FLOWMQ_DRYRUN"]) {
      const { code, stderr } = await call("queue rm jobs", withVariables({ [name]: "1" }));
      assertEquals(code, ExitCode.usage, name);
      assertStringIncludes(stderr.at(-1)!, `does not run while ${name} is set`);
    }
    for (
      const [line, name] of [
        ["restore all.backup --replace", "FLOWMQ_QUEUES"],
        ["queue dlq redrive jobs", "FLOWMQ_LIMT"],
        ["sub jobs --no-wait", "FLOWMQ_EXCE"],
      ] as const
    ) {
      const { stderr } = await call(line, withVariables({ [name]: "1" }));
      assertStringIncludes(stderr.at(-1)!, `does not run while ${name} is set`);
    }
    const harmless = {
      FLOWMQ_HOST: "a",
      FLOWMQ_SERVERS: "a,b",
      FLOWMQ_PREFTCH: "5",
      FLOWMQ_IFEMPTY: "1",
    };
    assertEquals((await call("sub jobs --no-wait", withVariables(harmless))).stdout, "a\n");
  }));

Deno.test("the filters of a redrive stop a purge of all dead letters", () =>
  withNode(async (call) => {
    for (const [name, value] of [["FLOWMQ_REASON", "expired"], ["FLOWMQ_LIMIT", "1"]] as const) {
      const { code, stderr } = await call("queue dlq purge jobs", withVariables({ [name]: value }));
      assertEquals(code, ExitCode.usage, name);
      assertStringIncludes(stderr.at(-1)!, `Unset ${name} to run it`);
    }
  }));

Deno.test("FLOWMQ_DELAY does not configure a queue, and causes a warning", () =>
  withNode(async (call) => {
    const { code, stderr } = await call("queue add jobs", withVariables({ FLOWMQ_DELAY: "10m" }));
    assertEquals(code, ExitCode.ok);
    assertMatch(stderr[0]!, /FLOWMQ_DELAY is ignored: .* flowmq queue add\. Pass --delay/);
    await call("pub jobs urgent");
    assertEquals((await call("sub jobs --no-wait")).stdout, "urgent\n");
  }));

Deno.test("import and request honor FLOWMQ_NO_CREATE, as in 0.3.0", () =>
  withNode(async (call) => {
    for (const command of ["import typo", "request typo"]) {
      const terminal = withVariables({ FLOWMQ_NO_CREATE: "1" }, '{"body":"a"}\n');
      assertEquals((await call(command, terminal)).code, ExitCode.notFound, command);
    }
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
