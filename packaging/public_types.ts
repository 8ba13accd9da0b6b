/**
 * Removes internal members from bundled type declarations. The tag `@ignore` alone hides a member
 * only from `deno doc`, so editors would still offer it.
 *
 * @module
 */

/** A class member with its JSDoc, as TypeScript prints it. Deeper lines continue the member. */
const MEMBER = /^( {4}\/\*\*(?:(?!\*\/)[^])*\*\/\n)( {4}\w.*\n(?: {4}[ }\]].*\n)*)/gm;

/** Replaces the types that a program cannot name or obtain. */
const INTERNAL = `/** A value that only FlowMQ can create. */
interface Internal {
    readonly internal: never;
}
`;

/**
 * Drops every `@ignore` member. Constructors stay, because a class without one would accept
 * `new Client()` and a private one would break `InstanceType<typeof Client>`. Their parameters of
 * unexported types become opaque.
 */
export function withoutInternalMembers(types: string): string {
  const exported = new Set(types.match(/^export .*$/gm)?.join().match(/\w+/g));
  const declarations = types.matchAll(
    /^(?:declare )?(?:abstract )?(?:class|interface|type) (\w+)/gm,
  );
  const hidden = new Set(Array.from(declarations, ([, name]) => name!)).difference(exported);
  const opaque = (type: string) =>
    type.match(/\w+/g)!.some((name) => hidden.has(name)) ? "Internal" : type;
  return INTERNAL + types.replace(MEMBER, (member, doc: string, code: string) => {
    if (!/\B@ignore\b/.test(doc)) return member;
    const parameters = /^ {4}constructor\((.*)\);\n$/s.exec(code)?.[1];
    if (parameters === undefined) return "";
    const list = splitParameters(parameters).map((one) => one.replace(/(?<=: ).*/s, opaque));
    return `${doc}    constructor(${list.join(", ")});\n`;
  });
}

/** Splits a parameter list at the commas outside of brackets. */
function splitParameters(list: string): string[] {
  const parameters: string[] = [];
  const count = (text: string, pattern: RegExp) => text.match(pattern)?.length ?? 0;
  const isOpen = (text: string) => count(text, /[<([{]/g) > count(text, /(?<!=)>|[)\]}]/g);
  for (const part of list.split(", ")) {
    parameters.push(isOpen(parameters.at(-1) ?? "") ? `${parameters.pop()}, ${part}` : part);
  }
  return parameters;
}
