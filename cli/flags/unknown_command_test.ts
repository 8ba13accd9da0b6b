import { assert, assertEquals } from "@std/assert";
import { commands } from "../commands/mod.ts";
import { describeUnknownCommand } from "./unknown_command.ts";

/** Returns the error for an unknown command, without running anything. */
function answerTo(line: string): string {
  const words = line.split(" ");
  const group = [2, 1].map((length) => words.slice(0, length).join(" "))
    .find((name) => commands.some((command) => command.name.startsWith(`${name} `)));
  return describeUnknownCommand(words, commands, group);
}

Deno.test("commands of other tools get a suggestion for the FlowMQ equivalent", () => {
  const meant: Readonly<Record<string, readonly string[]>> = {
    "cluster status": [
      "healthz",
      "node_health_check",
      "cluster_status",
      "queue health",
      "nodes",
    ],
    "queue add": ["declare queue name=x", "queue declare x", "create-queue"],
    "topic add": ["topic create x", "declare exchange name=x"],
    "topic ls": ["topics --list", "list_exchanges"],
    "pub topic:NAME": ["topic publish x"],
    "queue rm": ["delete queue x", "queue drop x", "stream rm x", "remove x"],
    "queue ls": ["list_queues", "queues"],
    "queue info": ["list_consumers", "llen x", "get-queue-attributes", "queue get x"],
    "queue purge": ["purge_queue x", "queue drain x", "flushall"],
    "queue schedule": ["schedule"],
    "queue schedule add": ["schedule add x", "schedule create x"],
    "queue dlq ls": ["dead-letters", "dlq"],
    "queue dlq redrive": ["retry", "queue retry x", "job retry x/0/0"],
    "sub QUEUE --exec COMMAND": ["worker", "work x", "queue work x"],
    "msg rm": ["delete-message", "job remove x/0/0"],
    "pub": ["lpush x y", "send-message", "queue push x", "console-producer", "job add"],
    "sub": ["rpop x", "receive-message", "queue consume x", "consumer next", "get x"],
    "user ls": ["list_users"],
    "user edit": ["set_permissions"],
    "config check": ["config test"],
  };
  for (const [command, lines] of Object.entries(meant)) {
    for (const line of lines) {
      assert(answerTo(line).endsWith(`; did you mean flowmq ${command}?`), answerTo(line));
    }
  }
});

Deno.test("without an equivalent command, the error names an alternative or points to help", () => {
  for (
    const [line, says] of [
      [
        "queue rename a b",
        '"queue rename"; queues cannot be renamed: create a new one with flowmq queue add',
      ],
      ["shutdown", '"shutdown"; stop a node with Ctrl-C or SIGTERM'],
      ["queue dlq rm a", '"queue dlq rm"; see flowmq queue dlq --help'],
      ["paint", '"paint"; flowmq help --all lists them all'],
    ] as const
  ) {
    assertEquals(answerTo(line), `unknown command ${says}`);
  }
});
