/**
 * The command dispatcher: finds the command, parses its arguments, runs it, and turns any error
 * into one line on stderr and an exit code.
 *
 * @module
 */

import { type Arguments, parseArguments } from "./flags/arguments.ts";
import type { Command } from "./flags/command.ts";
import { printOutput } from "./terminal/command_output.ts";
import { ExitCode } from "./terminal/exit_codes.ts";
import { CommandError, UsageError } from "./terminal/failures.ts";
import type { Flags } from "./flags/flags.ts";
import {
  commandHelp,
  exitCodeHelp,
  generalHelp,
  groupHelp,
  type HelpStyle,
  sectionHelp,
} from "./flags/help.ts";
import {
  misspelledVariableProblems,
  rejectStrayVariables,
  strayVariables,
  unexpandedVariableWarnings,
  variablesOf,
} from "./flags/variables.ts";
import { repeatedFlagProblems } from "./flags/repeated_flags.ts";
import type { Terminal } from "./terminal/terminal.ts";
import { describeUnknownCommand } from "./flags/unknown_command.ts";
import { version } from "../format/release/version.ts";
import { StderrLogger } from "./node/stderr_logger.ts";

type Target =
  | { readonly kind: "command"; readonly command: Command; readonly rest: readonly string[] }
  | { readonly kind: "group"; readonly group: string; readonly commands: readonly Command[] };

/**
 * The commands that start without the command list: the node, and those that scripts and health
 * checks run in a loop. Each one splits the bundle into more files, which slows all commands a
 * little.
 */
export const standaloneCommands: ReadonlyMap<string, () => Promise<Command>> = new Map([
  ["serve", async (): Promise<Command> => (await import("./commands/serve.ts")).serve],
  ["pub", async () => (await import("./commands/queue/pub.ts")).pub],
  ["sub", async () => (await import("./commands/queue/sub.ts")).sub],
  ["request", async () => (await import("./commands/queue/request.ts")).request],
  ["ping", async () => (await import("./commands/ping.ts")).ping],
  ["version", async () => (await import("./commands/version.ts")).version],
]);

/** Loaded on demand, so that a node does not keep the other commands and the client in memory. */
function loadCommands(): Promise<typeof import("./commands/mod.ts")> {
  return import("./commands/mod.ts");
}

/** Resolves the leading arguments to a command or a command group. */
async function findTarget(words: readonly string[]): Promise<Target> {
  const load = standaloneCommands.get(words[0] ?? "");
  if (load !== undefined) return { kind: "command", command: await load(), rest: words.slice(1) };
  const { commands } = await loadCommands();
  for (const length of [3, 2, 1]) {
    const name = words.slice(0, length).join(" ");
    const command = commands.find((command) => command.name === name);
    if (command !== undefined) return { kind: "command", command, rest: words.slice(length) };
  }
  for (const length of [2, 1]) {
    const name = words.slice(0, length).join(" ");
    const group = commands.filter((command) => command.name.startsWith(name + " "));
    if (group.length === 0) continue;
    const next = words[length] ?? "";
    if (next !== "" && !isHelpWord(next)) {
      throw new UsageError(describeUnknownCommand(words, commands, name));
    }
    return { kind: "group", group: name, commands: group };
  }
  const [first = ""] = words;
  throw new UsageError(
    first.startsWith("-")
      ? `unknown flag ${first} before a command: the command comes first (see flowmq --help)`
      : describeUnknownCommand(words, commands),
  );
}

function isHelpWord(word: string): boolean {
  return word === "--help" || word === "-h";
}

async function showHelp(words: readonly string[], { stdout }: Terminal): Promise<ExitCode> {
  const { commandSections } = await loadCommands();
  const sections = commandSections.filter(({ name }) => words[0] === name || words[0] === "--all");
  const lines = words.length === 0
    ? generalHelp(commandSections, version, stdout)
    : sections.length > 0
    ? sectionHelp(sections, stdout)
    : words[0] === "exit-codes"
    ? exitCodeHelp(stdout)
    : targetHelp(await findTarget(words), stdout);
  stdout.text(lines.join("\n") + "\n");
  return ExitCode.ok;
}

function targetHelp(target: Target, style: HelpStyle): string[] {
  return target.kind === "command"
    ? commandHelp(target.command, style)
    : groupHelp(target.group, target.commands, style);
}

async function dispatch(words: readonly string[], terminal: Terminal): Promise<ExitCode> {
  const [first] = words;
  if (first === undefined || isHelpWord(first)) {
    return await showHelp(words.filter((word) => word === "--all"), terminal);
  }
  if (first === "help") {
    return await showHelp(words.slice(1).filter((word) => !isHelpWord(word)), terminal);
  }
  const target = await findTarget(first === "--version" || first === "-V" ? ["version"] : words);
  if (target.kind === "group") return await showHelp(target.group.split(" "), terminal);
  const { command, rest } = target;
  if (isHelpRequest(rest, command)) return await showHelp(command.name.split(" "), terminal);
  const environment = (name: string) => terminal.environment(name);
  const stray = await findStrayVariables(command, terminal);
  const configFile = command.settings && await import("./flags/config_file.ts");
  let args: Arguments<Flags> | undefined;
  try {
    args = parseArguments(rest, command, environment, configFile?.loadSettings);
  } finally {
    misspelledVariableProblems(command.settings ? stray : [], command.flags)
      .forEach((text) => warn(terminal, args?.flags ?? {}, text));
  }
  rejectStrayVariables(stray, command, args.given, environment);
  const repeated = repeatedFlagProblems(command.flags, args.given);
  // A node starts anyway, because a deployment appends flags to override those of its template.
  if (repeated.length > 0 && command.settings === undefined) throw new UsageError(repeated[0]!);
  const warnings = [
    ...unexpandedVariableWarnings({ ...command.settings, ...command.flags }, args.given),
    ...repeated.map((problem) => `${problem}. The last value is used`),
  ];
  for (const text of warnings) warn(terminal, args.flags, text);
  checkNetPermission(args);
  const positionals = args.positionals.map((text, i) =>
    command.positionals[i]?.check?.(text) ?? text
  );
  const result = await command.run({ ...args, positionals }, terminal);
  return typeof result === "number"
    ? result
    : printOutput(result, args.flags["json"] === true, terminal);
}

/**
 * Whether the arguments request help. Rejects `-h HOST`, which selects a server in other tools,
 * instead of printing help that the user did not want.
 */
function isHelpRequest(rest: readonly string[], command: Command): boolean {
  const end = rest.indexOf("--");
  const words = rest.slice(0, end < 0 ? rest.length : end);
  const host = words[words.indexOf("-h") + 1];
  const namesHost = words.includes("-h") && host !== undefined && !host.startsWith("-");
  if (!namesHost || !("server" in command.flags) || words.includes("--help")) {
    return words.some(isHelpWord);
  }
  throw new UsageError(
    `-h shows help and does not select a server: use -s ${host} (or flowmq ${command.name} --help)`,
  );
}

/** Finds the variables that seem to be meant for a command, but that no command reads. */
async function findStrayVariables(command: Command, terminal: Terminal): Promise<string[]> {
  const names = strayVariables(terminal.variableNames(), command.flags);
  // Listing the known variables loads every command.
  if (names.length === 0) return [];
  const known = (await loadCommands()).commands.flatMap(({ flags }) => variablesOf(flags));
  return names.filter((name) => !known.includes(name));
}

/** Writes a warning to stderr, as a log line if the command logs JSON. */
function warn(terminal: Terminal, values: Arguments<Flags>["flags"], text: string): void {
  const write = (line: string) => terminal.stderr.line(line);
  if (values["logFormat"] !== "json") return write(`flowmq: ${text}`);
  const fields = { node: values["node"] };
  new StderrLogger({ format: "json", level: "warn", fields, now: () => Date.now(), write }).warn(
    text,
  );
}

/** Checks Deno's network permission. Without it, every server would appear to be down. */
function checkNetPermission({ flags }: Arguments<Flags>): void {
  const servers: unknown = flags["server"];
  if (!Array.isArray(servers)) return;
  for (const host of servers) {
    if (Deno.permissions.requestSync({ name: "net", host }).state === "granted") continue;
    throw new CommandError(
      `no Deno permission to connect to ${host}: use deno run --allow-net, or -A`,
    );
  }
}

export async function run(words: readonly string[], terminal: Terminal): Promise<ExitCode> {
  try {
    return await dispatch(words, terminal);
  } catch (error) {
    // The reader has closed the pipe: `flowmq queue ls | head -1`.
    if (error instanceof Deno.errors.BrokenPipe) return ExitCode.ok;
    if (terminal.interrupted.aborted && isAbort(error)) return ExitCode.interrupted;
    // Loaded on demand, because it imports the wire protocol.
    const { describeError, nameFileOnce } = await import("./terminal/describe_error.ts");
    const { line, exitCode } = describeError(error);
    const { bold, red } = terminal.stderr.paint;
    terminal.stderr.line(`${bold("flowmq:")} ${red(nameFileOnce(line))}`);
    if (terminal.environment("FLOWMQ_STACK") === "1" && error instanceof Error) {
      terminal.stderr.text(`${error.stack}\n`);
    }
    return exitCode;
  }
}

/** Whether an error was caused by an interruption rather than a failure. */
function isAbort(error: unknown): boolean {
  if (error instanceof SuppressedError) return isAbort(error.suppressed);
  return error instanceof DOMException && error.name === "AbortError";
}
