/**
 * Every name that the manual of the latest release shows still exists, unless the changelog names
 * it in the section of the current version.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { globSync } from "node:fs";
import { dirname } from "node:path";
import type { Command } from "../../cli/flags/command.ts";
import type { Flag } from "../../cli/flags/flags.ts";
import type { LocalNodeSettings } from "../../cli/local_cluster/local_node.ts";
import { version } from "../../format/release/version.ts";
import { TYPE_CHECK_FLAGS } from "../../lib/runtime/platforms/v8_flags.ts";
import { repositoryRoot } from "../paths.ts";
import { processTest } from "../process/process_test_case.ts";
import { latestRelease } from "./released_version.ts";
import { Versions } from "./versions.ts";

const { root: releasedRoot } = latestRelease;

/** The identifiers, flags and variables in the code spans and code blocks of a Markdown text. */
function namesIn(markdown: string): Set<string> {
  const code = markdown.match(/```[^]*?```|`[^`]+`/g) ?? [];
  return new Set(code.join(" ").match(/--[a-z][a-z0-9-]*|[A-Za-z_]\w*/g));
}

const changes: string = Deno.readTextFileSync(`${repositoryRoot}CHANGELOG.md`).split(/^## /m)
  .find((section) => section.startsWith(version) && version !== latestRelease.version) ?? "";

const manual: string = globSync(["README.md", "docs/**/*.md"], { cwd: releasedRoot })
  .filter((path) => !path.startsWith("docs/internals/"))
  .map((path) => Deno.readTextFileSync(releasedRoot + path)).join("\n");

const promised: ReadonlySet<string> = namesIn(manual).difference(namesIn(changes));

/** Declarations shared by all checks. `R` is the released module, and `T` the current one. */
const prelude = `
type Method = (...args: never[]) => unknown;
// These methods are marked @ignore, so the manual does not show them.
type Internal = "allow" | "observe";
type Arguments<C> = { [K in keyof C as C[K] extends Method ? Exclude<K, Internal> : never]: C[K] extends Method ? Parameters<C[K]> : never };
// Private fields make each version's messages distinct types. After an upgrade, a program has the
// new ones.
type Received = { readValueWith: unknown };
type Message<V> = V extends R.Delivery ? T.Delivery : V extends Received ? T.ReceivedMessage : V;
type Messages<V> = V extends Received ? Message<V> : Iterable<never> extends V ? V extends Iterable<Received> ? Iterable<T.ReceivedMessage> : V : V;
type Deliveries<A> = { [I in keyof A]: Message<A[I]> };
type Callback<F> = F extends (...args: infer A) => infer Result ? (...args: Extract<Deliveries<A>, unknown[]>) => Result : F;
type Upgraded<V> = V extends Method ? Callback<V> : "onFailure" extends keyof V ? { [K in keyof V]: Callback<V[K]> } : Messages<V>;
type EachUpgraded<A> = { [I in keyof A]: Upgraded<A[I]> };
type UpgradedArguments<C> = { [K in keyof Arguments<C>]: EachUpgraded<Arguments<C>[K]> };
type Promised = ${[...promised].map((name) => JSON.stringify(name)).join(" | ")};
type Lost<Old, New> = Extract<Exclude<keyof Old, keyof New | Internal>, Promised>;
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
      check("never", `Lost<${released}, ${today}>`);
      check(`Arguments<Kept<${released}, ${today}>>`, `UpgradedArguments<${released}>`);
      if (name.endsWith("Options")) check(today, `Upgraded<${released}>`);
    }
  }
  return lines;
}

Deno.test("the exports of the client still exist, and accept the same arguments", async () => {
  await using cleanup = new AsyncDisposableStack();
  const directory = await Deno.makeTempDir({ prefix: "flowmq-names-" });
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  const today = await uncheckedCopyOf(repositoryRoot, `${directory}/today`);
  const released = await uncheckedCopyOf(releasedRoot, `${directory}/released`);
  const current = new Set((await exportsOf(`${repositoryRoot}mod.ts`)).map(({ name }) => name));
  const exports = (await exportsOf(`${releasedRoot}mod.ts`))
    .filter(({ name }) => current.has(name) || promised.has(name));
  const lines = [
    `import type * as R from "file://${released}";`,
    `import type * as T from "file://${today}";`,
    prelude,
    ...exports.flatMap(checksOf),
  ];
  const path = `${directory}/exports.ts`;
  await Deno.writeTextFile(path, lines.join("\n"));
  const { success, text } = await deno("check", TYPE_CHECK_FLAGS, "--config=deno.json", path);
  assert(success, text);
});

/** The commands and exit codes of a version. */
interface Tables {
  readonly commands: readonly Command[];
  readonly exitCodes: Readonly<Record<string, number>>;
}

async function tablesOf(root: string): Promise<Tables> {
  const { commands } = await import(`file://${root}cli/commands/mod.ts`);
  const { ExitCode: exitCodes } = await import(`file://${root}cli/terminal/exit_codes.ts`);
  return { commands, exitCodes };
}

/**
 * The parts of a command that scripts rely on: its flags, with their short forms and enumerated
 * values.
 */
function namesOf({ flags }: Command): string[] {
  return Object.entries(flags as Record<string, Flag>).flatMap(([key, flag]) => {
    if (!promised.has(`--${key.replace(/[A-Z]/g, "-$&").toLowerCase()}`)) return [];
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

Deno.test("the commands, flags and exit codes still exist", async () => {
  const released = await tablesOf(releasedRoot);
  const today = await tablesOf(repositoryRoot);
  assertEquals({ ...today.exitCodes, ...released.exitCodes }, today.exitCodes);
  const missing = released.commands.flatMap((command) => {
    const same = today.commands.find(({ name }) => name === command.name);
    if (same === undefined) {
      return changes.includes(`flowmq ${command.name}`) ? [] : [command.name];
    }
    const names = new Set(namesOf(same));
    const lost = namesOf(command).filter((name) => !names.has(name));
    if (same.positionals.length < command.positionals.length) lost.push("an argument");
    return lost.map((name) => `${command.name}: ${name}`);
  });
  assertEquals(missing, []);
});

/** The pages that are generated from the source, with the pattern of their names. */
const GENERATED_PAGES: Readonly<Record<string, RegExp>> = {
  "node-settings.md": /\bFLOWMQ_\w+/g,
  "queue-settings.md": /(?<=^\| `)\w+/gm,
};

for (const [page, pattern] of Object.entries(GENERATED_PAGES)) {
  Deno.test(`the names in reference/${page} still exist`, () => {
    const namesAt = (root: string): Set<string> =>
      new Set(Deno.readTextFileSync(`${root}docs/reference/${page}`).match(pattern));
    const released = namesAt(releasedRoot);
    assert(released.size > 20, `The pattern finds only ${released.size} names`);
    const lost = [...released.difference(namesAt(repositoryRoot))];
    assertEquals(lost.filter((name) => !changes.includes(name)), []);
  });
}

const versions = new Versions();

function httpAddressOf({ clientAddress }: LocalNodeSettings): string {
  return clientAddress.replace(/\d+$/, "7401");
}

function withHttp(settings: LocalNodeSettings): LocalNodeSettings {
  const serveArguments = [...settings.serveArguments, `--http=${httpAddressOf(settings)}`];
  return { ...settings, serveArguments };
}

/** The routes and the metrics that a node's HTTP port lists. */
async function namesServedAt(url: string): Promise<Set<string>> {
  const { paths } = await (await fetch(`${url}/openapi.json`)).json();
  const routes = Object.entries(paths as Record<string, object>).flatMap(([path, methods]) =>
    Object.keys(methods).map((method) => `${method.toUpperCase()} ${path}`)
  );
  const metrics = (await (await fetch(`${url}/metrics`)).text()).match(/(?<=^# TYPE )flowmq_\w+/gm);
  return new Set([...routes, ...metrics!]);
}

processTest(
  "the HTTP routes and the metrics still exist",
  { nodes: 1, adapt: (settings) => versions.adapt(withHttp(settings)) },
  async (test) => {
    const node = test.cluster.node(1);
    const url = `http://${httpAddressOf(node.settings)}`;
    const queue = (await test.connect("user")).queue("jobs");
    await queue.publish("for the metrics of queues");
    const released = await namesServedAt(url);
    await node.stop();
    versions.set(1, "today");
    await node.start();
    await queue.publish("for the metrics of queues");
    const lost = [...released.difference(await namesServedAt(url))];
    assertEquals(lost.filter((name) => !changes.includes(name)), []);
  },
);
