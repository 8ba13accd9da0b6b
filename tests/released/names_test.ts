/**
 * Checks that every released name still exists: the client's exports, and the commands, flags and
 * exit codes of the command line.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { dirname } from "node:path";
import type { Command } from "../../cli/flags/command.ts";
import type { Flag } from "../../cli/flags/flags.ts";
import { TYPE_CHECK_FLAGS } from "../../lib/runtime/platforms/v8_flags.ts";
import { repositoryRoot } from "../paths.ts";
import { importCli, releases } from "./released_version.ts";

/** Declarations shared by all checks. `R` is the released module, and `T` the current one. */
const prelude = `
type Method = (...args: never[]) => unknown;
type Arguments<C> = { [K in keyof C as C[K] extends Method ? K : never]: C[K] extends Method ? Parameters<C[K]> : never };
// Private fields make each version's messages distinct types. After an upgrade, a program has the
// new ones. Old releases do not export ReceivedMessage, so it is recognized by a member.
type Received = { readValueWith: unknown };
type Message<V> = V extends R.Delivery ? T.Delivery : V extends Received ? T.ReceivedMessage : V;
type Messages<V> = V extends Received ? Message<V> : Iterable<never> extends V ? V extends Iterable<Received> ? Iterable<T.ReceivedMessage> : V : V;
type Deliveries<A> = { [I in keyof A]: Message<A[I]> };
type Callback<F> = F extends (...args: infer A) => infer Result ? (...args: Extract<Deliveries<A>, unknown[]>) => Result : F;
type Upgraded<V> = V extends Method ? Callback<V> : "onFailure" extends keyof V ? { [K in keyof V]: Callback<V[K]> } : Messages<V>;
type EachUpgraded<A> = { [I in keyof A]: Upgraded<A[I]> };
type UpgradedArguments<C> = { [K in keyof Arguments<C>]: EachUpgraded<Arguments<C>[K]> };
type Lost<Old, New> = Exclude<keyof Old, keyof New>;
type Kept<Old, New> = Pick<New, keyof Old & keyof New>;
`;

interface Declaration {
  readonly name: string;
  readonly kinds: readonly string[];
  /** Such as `<string>`, for a type whose parameters have no default. */
  readonly typeArguments: string;
}

async function deno(...args: string[]): Promise<{ success: boolean; text: string }> {
  const command = new Deno.Command(Deno.execPath(), {
    args,
    cwd: repositoryRoot,
    env: { NO_COLOR: "1" },
  });
  const { success, stdout, stderr } = await command.output();
  return { success, text: new TextDecoder().decode(success ? stdout : stderr) };
}

/** A module's exports, including types. */
async function exportsOf(module: string): Promise<Declaration[]> {
  const { text } = await deno("doc", "--json", module);
  const [{ symbols }] = Object.values(JSON.parse(text).nodes) as [{
    symbols: { name: string; declarations: { kind: string; def?: { typeParams?: object[] } }[] }[];
  }];
  return symbols.map(({ name, declarations }) => {
    const required = declarations.filter(({ kind }) => kind !== "function")
      .flatMap(({ def }) => def?.typeParams ?? [])
      .filter((parameter) => !("default" in parameter));
    const typeArguments = required.length === 0 ? "" : `<${required.map(() => "string").join()}>`;
    return { name, kinds: declarations.map(({ kind }) => kind), typeArguments };
  });
}

/**
 * Copies the client of a version with `@ts-nocheck` in each file, and returns the copy of `mod.ts`.
 * The compiler then resolves its types, but skips its function bodies, which would take most of the
 * time. `deno task check` covers those.
 */
async function uncheckedCopyOf(root: string, target: string): Promise<string> {
  const { success, text } = await deno("info", "--json", "--config=deno.json", `${root}mod.ts`);
  assert(success, text);
  const { modules }: { modules: { local?: string }[] } = JSON.parse(text);
  for (const { local } of modules) {
    if (!local?.startsWith(root)) continue;
    const path = `${target}/${local.slice(root.length)}`;
    Deno.mkdirSync(dirname(path), { recursive: true });
    Deno.writeTextFileSync(path, `// @ts-nocheck\n${Deno.readTextFileSync(local)}`);
  }
  return `${target}/mod.ts`;
}

/** Members that every release marked `@ignore` and left out of its docs. */
const renamedInternals: Record<string, string> = {
  Delivery: '"said" | "letGo" | "leave"',
  ConsumerBatch: '"leave"',
};

/** Lines that compile only if programs written against the released type still work. */
function checksOf({ name, kinds, typeArguments }: Declaration): string[] {
  const [released, today] = [`R.${name}${typeArguments}`, `T.${name}${typeArguments}`];
  const lines: string[] = [];
  const check = (type: string, value: string) => {
    lines.push(`export const ${name}_${lines.length}: ${type} = null! as ${value};`);
  };
  for (const kind of kinds) {
    if (kind === "function") {
      check(`Parameters<typeof ${today}>`, `Parameters<typeof ${released}>`);
    } else if (kind === "variable") {
      check(`typeof ${released}`, `typeof ${today}`);
    } else if (kind === "typeAlias") {
      check(today, `Upgraded<${released}>`);
    } else {
      check(renamedInternals[name] ?? "never", `Lost<${released}, ${today}>`);
      check(`Arguments<Kept<${released}, ${today}>>`, `UpgradedArguments<${released}>`);
      if (name.endsWith("Options")) check(today, `Upgraded<${released}>`);
    }
  }
  return lines;
}

// One compiler run checks all releases, so that it resolves the current types only once. Each error
// names the file, and so the release.
Deno.test("every client export of every release still exists, and accepts the same arguments", async () => {
  await using cleanup = new AsyncDisposableStack();
  const directory = await Deno.makeTempDir({ prefix: "flowmq-names-" });
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  const today = await uncheckedCopyOf(repositoryRoot, `${directory}/today`);
  const paths: string[] = [];
  for (const { version, root } of releases) {
    const lines = [
      `import type * as R from "file://${await uncheckedCopyOf(root, `${directory}/${version}`)}";`,
      `import type * as T from "file://${today}";`,
      prelude,
      ...(await exportsOf(`${root}mod.ts`)).flatMap(checksOf),
    ];
    const path = `${directory}/exports-of-${version}.ts`;
    await Deno.writeTextFile(path, lines.join("\n"));
    paths.push(path);
  }
  const { success, text } = await deno("check", TYPE_CHECK_FLAGS, "--config=deno.json", ...paths);
  assert(success, text);
});

/** The commands and exit codes of a version. */
interface Tables {
  readonly commands: readonly Command[];
  readonly exitCodes: Readonly<Record<string, number>>;
}

async function tablesOf(root: string): Promise<Tables> {
  const { commands } = await import(`file://${root}cli/commands/mod.ts`);
  const { ExitCode: exitCodes } = await importCli(root, "terminal", "exit_codes.ts");
  return { commands, exitCodes };
}

/**
 * The parts of a command that scripts rely on: its flags, with their short forms and enumerated
 * values.
 */
function namesOf({ flags }: Command): string[] {
  return Object.entries(flags as Record<string, Flag>).flatMap(([key, flag]) => {
    const words = flag.kind === "value" && flag.valueName.includes("|")
      ? flag.valueName.split("|")
      : [];
    return [
      `${flag.kind === "list" ? "list" : "flag"} ${key}`,
      ...(flag.short === undefined ? [] : [`-${flag.short} for ${key}`]),
      ...words.map((word) => `${key}=${word}`),
    ];
  });
}

for (const { version, root: releasedRoot } of releases) {
  Deno.test(`every command, flag and exit code of ${version} still exists`, async () => {
    const released = await tablesOf(releasedRoot);
    const today = await tablesOf(repositoryRoot);
    assertEquals({ ...today.exitCodes, ...released.exitCodes }, today.exitCodes);
    const missing = released.commands.flatMap((command) => {
      const same = today.commands.find(({ name }) => name === command.name);
      if (same === undefined) return [command.name];
      const names = new Set(namesOf(same));
      const lost = namesOf(command).filter((name) => !names.has(name));
      if (same.positionals.length < command.positionals.length) lost.push("an argument");
      return lost.map((name) => `${command.name}: ${name}`);
    });
    assertEquals(missing, []);
  });
}
