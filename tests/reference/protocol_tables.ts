/**
 * The tables of `docs/reference/protocol.md`, from the declarations of messages, permissions, error
 * codes and log commands. `main.ts` assembles the page.
 *
 * @module
 */

import { REQUESTS } from "../../server/broker/dispatch/request_table.ts";
import { type CommandDeclaration, COMMANDS } from "../../format/command_table.ts";
import { VERBS } from "../../format/rules/permissions.ts";
import { repositoryRoot } from "../paths.ts";
import { endsConnection, ErrorCode, isRetryable } from "../../lib/wire/format/error_codes.ts";
import {
  bytes,
  type Fields,
  isList,
  type JsonSchema,
  type Reader,
  type Shape,
} from "../../lib/wire/format/readers.ts";
import {
  messageDeclarations,
  PushType,
  ReplyType,
  RequestAlias,
  RequestType,
} from "../../lib/wire/messages/client_messages.ts";
import type { Declarations } from "../../lib/wire/messages/message_table.ts";

type Row = readonly string[];

/**
 * The type names that `docs/internals/protocol.md` uses for fields whose readers are plain
 * functions and so carry no type.
 */
const NAMED_TYPES: Readonly<Record<string, string>> = {
  settings: "SETTINGS",
  defaults: "SETTINGS",
  limits: "SETTINGS",
  timing: "TIMING",
  block: "BLOCK",
  held: "HELD",
  releases: "[offset, count]",
  body: "bytes",
};

function scalarText(schema: JsonSchema): string {
  const { type, enum: words, minimum, additionalProperties: values } = schema;
  if (Array.isArray(words)) return words.map((word) => `"${word}"`).join(" | ");
  if (Array.isArray(type)) return `${scalarText({ ...schema, type: type[0] })} | null`;
  if (type === "object") return `{name: ${scalarText(values as JsonSchema)}…}`;
  if (type === "integer") return minimum === 0 ? "uint" : "int";
  return type === "string" ? "text" : String(type);
}

function shapeText(shape: Shape, field: string): string {
  if (isList(shape)) return `[${shapeText(shape[0]!, field)}…]`;
  if (typeof shape !== "function") return fieldsText(shape);
  if (shape === bytes) return "bytes";
  if (shape.shape !== undefined) return shapeText(shape.shape, field);
  if (shape.keywords !== undefined) return scalarText(shape.keywords);
  const name = NAMED_TYPES[field];
  if (name === undefined) throw new Error(`Cannot print field ${field}: add it to NAMED_TYPES`);
  return name;
}

/** Formats a field's default, found by reading `undefined`. A reader without a default throws. */
function defaultText(read: Reader<unknown>): string {
  try {
    return ` = ${JSON.stringify(read(undefined, ""))}`;
  } catch {
    return "";
  }
}

function fieldsText(fields: Fields): string {
  const texts = Object.entries(fields).map(([key, shape]) => {
    const type = shapeText(shape, key.replace("?", ""));
    return key + (type === "uint" ? "" : `: ${type}`) +
      (typeof shape === "function" ? defaultText(shape) : "");
  });
  return `{${texts.join(", ")}}`;
}

function payload(declarations: Declarations, kind: string): string {
  const fields = declarations[kind]?.[1];
  return fields === undefined ? "packed" : `\`${shapeText(fields, kind)}\``;
}

function byNumber(types: Readonly<Record<string, number>>): [string, number][] {
  return Object.entries(types).sort(([, a], [, b]) => a - b);
}

function requestRows(): Row[] {
  const requests: Declarations = messageDeclarations.requests;
  const aliases = Object.entries(RequestAlias);
  const variants = Object.fromEntries(aliases.map(([name, { kind }]) => [name, kind]));
  return byNumber({
    ...RequestType,
    ...Object.fromEntries(aliases.map(([name, { type }]) => [name, type])),
  }).map(
    ([name, type]) => {
      const kind = (variants[name] ?? name) as keyof typeof REQUESTS;
      const [, ...verbs] = REQUESTS[kind].permission;
      const reply = requests[kind]?.[2] ?? (kind === "publish" ? "published" : "settled");
      return [
        name,
        String(type),
        verbs.length === VERBS.length
          ? "any"
          : verbs.map((verb) => `\`${verb}\``).join(" or ") || "–",
        `${reply} ${ReplyType[reply as keyof typeof ReplyType]}`,
        payload(requests, kind),
      ];
    },
  );
}

function frameRows(types: Readonly<Record<string, number>>, declarations: Declarations): Row[] {
  return byNumber(types).map(([kind, type]) => [kind, String(type), payload(declarations, kind)]);
}

/**
 * Parses each error's description from its comment in the source, because `deno doc` omits comments
 * on an object's fields.
 */
function errorRows(): Row[] {
  const source = Deno.readTextFileSync(`${repositoryRoot}lib/wire/format/error_codes.ts`);
  const comments = new Map(
    source.matchAll(/^ {2}\/\*\*([^]*?)\*\/\n {2}(\w+): \d+,$/gm)
      .map(([, comment, name]) => [name!, comment!.replace(/\s*\n *\*?/g, "").trim()]),
  );
  return byNumber(ErrorCode).map(([name, code]) => {
    const comment = comments.get(name);
    if (comment === undefined) throw new Error(`Error code ${name} has no comment`);
    const meaning = comment + (endsConnection(code) ? " The broker closes the connection." : "");
    return [String(code), name, meaning, isRetryable(code) ? "yes" : ""];
  });
}

function commandRows(): Row[] {
  return Object.entries<CommandDeclaration>(COMMANDS)
    .sort(([, a], [, b]) => a.code - b.code)
    .map(([kind, { code, from, level = "", fields }]) => {
      const names = Object.entries(fields ?? {})
        .filter(([name]) => name !== "partitionId")
        .map(([name, type]) => type.endsWith("?") ? `${name}?` : name);
      const text = fields === undefined ? "packed" : names.join(", ");
      return [String(code), kind, from.join(", "), String(level), text];
    });
}

/** The column titles and the rows of each table, by its heading. */
export function protocolTables(): Readonly<Record<string, readonly [Row, readonly Row[]]>> {
  const { replies, pushes } = messageDeclarations;
  return {
    "Requests": [["request", "type", "permission", "reply", "payload"], requestRows()],
    "Replies": [["reply", "type", "payload"], frameRows(ReplyType, replies)],
    "Pushes": [["push", "type", "payload"], frameRows(PushType, pushes)],
    "Error codes": [["code", "name", "meaning", "retry"], errorRows()],
    "Log commands": [["kind", "command", "from", "level", "fields"], commandRows()],
  };
}
