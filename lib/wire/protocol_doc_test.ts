import { assert, assertEquals } from "@std/assert";
import { type CommandDeclaration, COMMANDS } from "../../format/command_table.ts";
import {
  PushType,
  replyKindOf,
  ReplyType,
  RequestAlias,
  type RequestKind,
  RequestType,
} from "./messages/client_messages.ts";
import { endsConnection, ErrorCode, isRetryable } from "./format/error_codes.ts";

const path = new URL("../../docs/reference/protocol.md", import.meta.url);
const text = Deno.readTextFileSync(path);

/** The cells of all table rows of the document. */
const rows = text.split("\n").filter((line) => line.startsWith("|")).map((line) =>
  line.split("|").slice(1, -1).map((cell) => cell.trim())
);

Deno.test("docs/reference/protocol.md lists every error code with its number and what it means for a request", () => {
  for (const [name, code] of Object.entries(ErrorCode)) {
    const row = rows.find((cells) => cells[1] === name);
    assert(row !== undefined, `${name} is missing`);
    assertEquals(row![0], String(code), name);
    assertEquals(row![3] === "yes", isRetryable(code), name);
    assertEquals(row![2]!.includes("closes the connection"), endsConnection(code), name);
  }
});

Deno.test("docs/reference/protocol.md lists every frame type with its number", () => {
  const types = {
    ...RequestType,
    ...ReplyType,
    ...PushType,
    ...Object.fromEntries(Object.entries(RequestAlias).map(([name, { type }]) => [name, type])),
  };
  for (const [name, type] of Object.entries(types)) {
    assert(rows.some(([first, second]) => first === name && second === String(type)), name);
  }
});

Deno.test("docs/reference/protocol.md names the reply to every request", () => {
  const { publish: _publish, settle: _settle, settleAndPublish: _both, ...types } = RequestType;
  for (const kind of Object.keys(types) as RequestKind[]) {
    const reply = replyKindOf(kind);
    assertEquals(rows.find(([first]) => first === kind)?.[3], `${reply} ${ReplyType[reply]}`, kind);
  }
});

Deno.test("docs/reference/protocol.md has the commands of the log as they are declared", () => {
  const commands = Object.entries<CommandDeclaration>(COMMANDS)
    .sort(([, a], [, b]) => a.code - b.code)
    .map(([kind, { code, from, level = "", fields }]) => {
      const names = Object.entries(fields ?? {})
        .filter(([name]) => name !== "partitionId")
        .map(([name, type]) => type.endsWith("?") ? `${name}?` : name);
      return [
        code,
        kind,
        from.join(", "),
        level,
        fields === undefined ? "packed" : names.join(", "),
      ];
    });
  const head = rows.findIndex(([first]) => first === "kind");
  assertEquals(
    rows.slice(head + 2),
    commands.map((cells) => cells.map(String)),
    "Run: deno task docs",
  );
});
