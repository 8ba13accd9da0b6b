/**
 * Generates help text from the command declarations.
 *
 * @module
 */

import { flagForm, usageLine } from "./arguments.ts";
import type { Command } from "./command.ts";
import { flagGroups } from "./common_arguments.ts";
import { exitCodeMeanings } from "../terminal/exit_codes.ts";
import type { Flag } from "./flags.ts";
import { pad, visibleLength, wrap } from "../terminal/format.ts";
import type { Paint } from "../terminal/terminal.ts";

export interface HelpStyle {
  readonly columns: number;
  readonly paint: Paint;
}

/** A group of the top-level help, with its commands in display order. */
export interface HelpSection {
  /** The argument of `flowmq help`. It is not the first word of a command. */
  readonly name: string;
  readonly title: string;
  readonly commands: readonly Command[];
}

const indent = "  ";

const QUICK_START = [
  ["flowmq serve", "Start a node, with its dashboard and client"],
  ["flowmq pub greetings hello", "Publish a message, in another terminal"],
  ["flowmq sub greetings --count 1", "Consume it"],
  ["flowmq demo", "Watch a three-node cluster fail over"],
] as const;

const MORE_HELP = [
  ["flowmq help GROUP", "List the commands of a group"],
  ["flowmq help --all", "List all commands"],
  ["flowmq COMMAND --help", "Show a command's arguments, flags and examples"],
  ["flowmq help exit-codes", "List the exit codes"],
] as const;

/** Long lines are hard to read, even in a wide terminal. */
function widthOf({ columns }: HelpStyle): number {
  return Math.min(100, columns);
}

/** Formats two columns: terms, and descriptions that wrap within their column. */
function definitionList(pairs: readonly (readonly [string, string])[], width: number): string[] {
  const termWidth = Math.min(34, Math.max(...pairs.map(([term]) => visibleLength(term))));
  const textWidth = Math.max(30, width - indent.length - termWidth - 2);
  return pairs.flatMap(([term, text]) => {
    const lines = wrap(text, textWidth);
    // A term that is too long for its column gets a line of its own.
    if (visibleLength(term) > termWidth) lines.unshift("");
    return lines.map((line, i) =>
      `${indent}${pad(i === 0 ? term : "", termWidth)}  ${line}`.trimEnd()
    );
  });
}

function flagTerm(key: string, flag: Flag): string {
  const short = flag.short === undefined ? "    " : `-${flag.short}, `;
  return short + flagForm(key, flag);
}

function flagText(flag: Flag): string {
  const notes = [
    ...(flag.defaultText === "" ? [] : [`default ${flag.defaultText}`]),
    ...(flag.kind === "list" && !flag.isSecret ? ["may be repeated"] : []),
    ...(flag.variable === undefined || flag.isSecret ? [] : [flag.variable]),
  ];
  return notes.length === 0 ? flag.help : `${flag.help} [${notes.join("; ")}]`;
}

export function commandHelp(command: Command, style: HelpStyle): string[] {
  const { bold, cyan } = style.paint;
  const width = widthOf(style);
  const lines = [
    `${bold(`flowmq ${command.name}`)}: ${command.summary}`,
    "",
    bold("Usage"),
    indent + usageLine(command),
  ];
  for (const paragraph of command.description) {
    lines.push("", ...wrap(paragraph, width));
  }
  if (command.positionals.length > 0) {
    lines.push("", bold("Arguments"));
    lines.push(...definitionList(command.positionals.map(({ name, help }) => [name, help]), width));
  }
  const { own, shared } = flagGroups(command.flags);
  const sections = Map.groupBy(own, ([, { section }]) => section ?? "Flags");
  for (const [title, flags] of [...sections, ["Connection flags", shared] as const]) {
    if (flags.length === 0) continue;
    const rows = flags.map(([key, flag]) => [flagTerm(key, flag), flagText(flag)] as const);
    lines.push("", bold(title), ...definitionList(rows, width));
  }
  lines.push("", bold("Examples"));
  for (const [example, note] of Object.entries(command.examples)) {
    lines.push(indent + cyan(example), ...wrap(note, width - 6).map((line) => `      ${line}`));
  }
  return lines;
}

/** Returns the top-level help, which fits on one screen. */
export function generalHelp(
  sections: readonly HelpSection[],
  version: string,
  style: HelpStyle,
): string[] {
  const { bold, cyan } = style.paint;
  const width = widthOf(style);
  return [
    `${bold("flowmq")} ${version}: a replicated message queue in one executable`,
    "",
    bold("Quick start"),
    ...definitionList(QUICK_START.map(([line, text]) => [cyan(line), text]), width),
    "",
    bold("Groups of commands"),
    ...definitionList(
      sections.map(({ name, title, commands }) => [name, `${title}: ${prefixesOf(commands)}`]),
      width,
    ),
    "",
    bold("More help"),
    ...definitionList(MORE_HELP, width),
  ];
}

/** The words that the names of some commands start with. */
function prefixesOf(commands: readonly Command[]): string {
  const prefixOf = ({ name }: Command): string => name.replace(/ \S+$/, "");
  const prefixes = [...new Set(commands.map(prefixOf))];
  return prefixes.filter((one) => !prefixes.some((other) => one.startsWith(`${other} `))).join(
    ", ",
  );
}

/** Lists the commands of some sections. */
export function sectionHelp(sections: readonly HelpSection[], style: HelpStyle): string[] {
  // Padding to the longest name aligns the summaries across sections.
  const nameWidth = Math.max(
    ...sections.flatMap(({ commands }) => commands.map(({ name }) => name.length)),
  );
  const width = widthOf(style);
  return [
    ...sections.flatMap(({ title, commands }) => [
      style.paint.bold(title),
      ...definitionList(
        commands.map(({ name, summary }) => [name.padEnd(nameWidth), summary]),
        width,
      ),
      "",
    ]),
    ...wrap(
      "Run flowmq COMMAND --help for details. Environment variables can set the flags of " +
        "connections and nodes.",
      width,
    ),
  ];
}

/** Returns the help of a command group, such as `queue`. */
export function groupHelp(
  group: string,
  commands: readonly Command[],
  style: HelpStyle,
): string[] {
  const { bold } = style.paint;
  return [
    bold("Usage"),
    `${indent}flowmq ${group} COMMAND [arguments] [flags]`,
    "",
    bold("Commands"),
    ...definitionList(commands.map(({ name, summary }) => [name, summary]), widthOf(style)),
    "",
    `Run flowmq ${group} COMMAND --help for details.`,
  ];
}

export function exitCodeHelp(style: HelpStyle): string[] {
  return [
    style.paint.bold("Exit codes"),
    ...definitionList(Object.entries(exitCodeMeanings), widthOf(style)),
  ];
}
