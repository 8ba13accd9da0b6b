/**
 * Generates the AMQP methods and their codec from the protocol's XML, which is in Debian's package
 * `amqp-specs`:
 *
 * ```sh
 * deno run -A packaging/amqp_codec.ts [amqp0-9-1.stripped.extended.xml]
 * ```
 *
 * @module
 */

import { repositoryRoot } from "../tests/paths.ts";
import { runProgram } from "./run_program.ts";

const SPECIFICATION = "/usr/share/amqp/specs/0-9-1-rabbit/amqp0-9-1.stripped.extended.xml";

/** RabbitMQ's additions since the XML was published. */
const EXTENSIONS = `
  <constant name="no-route" value="312" class="soft-error"/>
  <class name="connection" index="10">
    <method name="blocked" index="60"><field name="reason" type="shortstr"/></method>
    <method name="unblocked" index="61"></method>
    <method name="update-secret" index="70">
      <field name="new-secret" type="longstr"/><field name="reason" type="shortstr"/>
    </method>
    <method name="update-secret-ok" index="71"></method>
  </class>`;

const TYPES: Readonly<Record<string, string>> = {
  bit: "boolean",
  octet: "number",
  short: "number",
  long: "number",
  longlong: "number",
  timestamp: "number",
  shortstr: "string",
  longstr: "Uint8Array",
  table: "FieldTable",
};

interface Field {
  readonly name: string;
  readonly type: string;
  readonly isReserved: boolean;
}

interface Method {
  readonly kind: string;
  /** The class in the high 16 bits, and the method in the low ones. */
  readonly id: string;
  readonly fields: readonly Field[];
}

/** The elements with a tag. Enough for this XML, in which no element contains its own tag. */
function elements(xml: string, tag: string): Record<string, string>[] {
  const pattern = new RegExp(`<${tag} ([^>]*?)(?:/>|>(.*?)</${tag}>)`, "gs");
  return [...xml.matchAll(pattern)].map(([, attributes, content = ""]) => ({
    ...Object.fromEntries([...attributes!.matchAll(/(\w+)="(.*?)"/g)].map(([, k, v]) => [k, v])),
    inner: content,
  }));
}

function camelCase(name: string): string {
  return name.replace("nowait", "no-wait").replace(/-(\w)/g, (_, first) => first.toUpperCase());
}

/** Groups consecutive bits, which share an octet. */
function packed(fields: readonly Field[]): Field[][] {
  const groups: Field[][] = [];
  for (const field of fields) {
    if (field.type === "bit" && groups.at(-1)?.[0]?.type === "bit") groups.at(-1)!.push(field);
    else groups.push([field]);
  }
  return groups;
}

function readCase({ kind, id, fields }: Method): string {
  const steps: string[] = [];
  const values = [`kind: "${kind}"`];
  for (const group of packed(fields)) {
    const { name, type, isReserved } = group[0]!;
    const call = type === "table"
      ? "readTable(reader)"
      : `reader.${type === "bit" ? "octet" : name === "replyText" ? "lossyShortstr" : type}()`;
    if (isReserved) steps.push(`${call};`);
    else if (type === "bit") {
      steps.push(`const bits = ${call};`);
      values.push(...group.map((bit, i) => `${bit.name}: (bits & ${1 << i}) !== 0`));
    } else {
      const variable = name === "arguments" ? "table" : name;
      steps.push(`const ${variable} = ${call};`);
      values.push(variable === name ? name : `${name}: ${variable}`);
    }
  }
  const body = `${steps.join("\n")} return { ${values.join(", ")} };`;
  return `case ${id}: ${body.includes("const ") ? `{ ${body} }` : body}`;
}

function writeCase({ kind, id, fields }: Method): string {
  const steps = packed(fields).map((group) => {
    const { name, type, isReserved } = group[0]!;
    if (type === "bit") {
      const bits = group.map((bit, i) => `(method.${bit.name} ? ${1 << i} : 0)`);
      return `writer.octet(${isReserved ? 0 : bits.join(" | ")});`;
    }
    if (type === "table") return `writeTable(writer, method.${name});`;
    return `writer.${type}(${!isReserved ? `method.${name}` : type.endsWith("str") ? '""' : 0});`;
  });
  return `case "${kind}": writer.long(${id}); ${steps.join("\n")} return;`;
}

function generate(specification: string): Record<string, string> {
  const xml = specification + EXTENSIONS;
  const domains = new Map(elements(xml, "domain").map(({ name, type }) => [name, type]));
  const fieldsOf = (inner: string): Field[] =>
    elements(inner, "field").map(({ name, type, domain, reserved }) => ({
      name: camelCase(name!),
      type: type ?? domains.get(domain)!,
      isReserved: reserved === "1",
    }));
  const hex = (index: string | undefined): string => Number(index).toString(16).padStart(4, "0");
  // `basic` comes first, because a switch over strings tests its cases in order.
  const classes = elements(xml, "class")
    .sort((a, b) => Number(b.name === "basic") - Number(a.name === "basic"));
  const methods = classes.flatMap((owner) =>
    elements(owner.inner!, "method").map(({ name, index, inner }): Method => ({
      kind: `${owner.name}.${name}`,
      id: `0x${hex(owner.index)}_${hex(index)}`,
      fields: fieldsOf(inner!),
    }))
  );
  const properties = fieldsOf(classes[0]!.inner!.split("<method")[0]!)
    .map((field) => field.name === "reserved" ? { ...field, name: "clusterId" } : field);
  const constants = elements(xml, "constant");
  const constant = (name: string): string => constants.find((one) => one.name === name)!.value!;
  const replyCodes = constants.filter(({ name }) =>
    !name!.startsWith("frame-") || name === "frame-error"
  )
    .map(({ name, value }) => `${name!.toUpperCase().replaceAll("-", "_")}: ${value},`);
  const frameTypes = ["method", "header", "body", "heartbeat"]
    .map((name) => `${name}: ${constant(`frame-${name}`)}`);
  const members = (fields: readonly Field[]): string =>
    fields.filter(({ isReserved }) => !isReserved)
      .map(({ name, type }) => `readonly ${name}: ${TYPES[type]};`).join(" ");
  const notice = [...specification.matchAll(/<!--(.*?)-->/gs)].slice(0, 2)
    .flatMap(([, text]) => ["", ...text!.trim().split("\n")])
    .map((line) => ` * ${line.trim()}`.trimEnd()).join("\n");
  const generated = "Generated by `packaging/amqp_codec.ts`: do not edit.";
  return {
    "methods.ts": `/**
 * The methods and constants of AMQP 0-9-1. ${generated}
 *
 * Derived from the protocol's XML, which carries this notice:
${notice}
 *
 * @module
 */

import type { FieldTable } from "./field_table.ts";

export const FrameType = { ${frameTypes.join(", ")} } as const;

export const FRAME_MIN_SIZE = ${constant("frame-min-size")};

export const FRAME_END = ${constant("frame-end")};

export const ReplyCode = { ${replyCodes.join("\n")} } as const;

/** A method with its arguments, except the reserved ones. */
export type Method = ${
      methods.map(({ kind, fields }) => `| { readonly kind: "${kind}"; ${members(fields)} }`).join(
        "\n",
      )
    };

export type MethodKind = Method["kind"];

export type MethodOf<Kind extends MethodKind> = Extract<Method, { readonly kind: Kind }>;

/** The class id in the high 16 bits, and the method id in the low ones. */
export const METHOD_IDS: Readonly<Record<MethodKind, number>> = {
${methods.map(({ kind, id }) => `"${kind}": ${id},`).join("\n")}
};

export interface BasicProperties {
${properties.map(({ name, type }) => `readonly ${name}?: ${TYPES[type]} | undefined;`).join("\n")}
}

/** The properties in the order of their flags. */
export const PROPERTY_FIELDS = [
${properties.map(({ name, type }) => `["${name}", "${type}"],`).join("\n")}
] as const;
`,
    "method_codec.ts": `/**
 * Encodes and decodes methods. ${generated}
 * See \`methods.ts\` for the license of the specification.
 *
 * @module
 */

import { AmqpError } from "./amqp_error.ts";
import type { ByteReader, ByteWriter } from "./bytes.ts";
import { readTable, writeTable } from "./field_table.ts";
import type { Method } from "./methods.ts";

/**
 * Reads the payload of a method frame. The result shares no memory with the reader.
 *
 * @throws {AmqpError} If the method is malformed or unknown.
 */
export function readMethod(reader: ByteReader): Method {
  const id = reader.long();
  switch (id) {
    ${methods.map(readCase).join("\n")}
    default:
      throw new AmqpError("NOT_IMPLEMENTED", \`unknown method \${id & 0xffff} of class \${id >>> 16}\`);
  }
}

/** Writes the payload of a method frame. */
export function writeMethod(writer: ByteWriter, method: Method): void {
  switch (method.kind) {
    ${methods.map(writeCase).join("\n")}
  }
}
`,
  };
}

if (import.meta.main) {
  const files = generate(await Deno.readTextFile(Deno.args[0] ?? SPECIFICATION));
  for (const [name, text] of Object.entries(files)) {
    const path = `${repositoryRoot}server/ports/amqp/codec/${name}`;
    await Deno.writeTextFile(path, text);
    await runProgram(Deno.execPath(), ["fmt", "--quiet", path]);
  }
}
