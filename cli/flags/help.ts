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
import { visibleLength, wrap } from "../terminal/format.ts";
import type { Paint } from "../terminal/terminal.ts";
import { variableOf } from "./variables.ts";

export interface HelpStyle {
  readonly columns: number;
  readonly paint: Paint;
}

const indent = "  ";

/** Formats two columns: terms, and descriptions that wrap within their column. */
function glossary(pairs: readonly (readonly [string, string])[], width: number): string[] {
  const termWidth = Math.min(34, Math.max(...pairs.map(([term]) => visibleLength(term))));
  const textWidth = Math.max(30, width - indent.length - termWidth - 2);
  return pairs.flatMap(([term, text]) => {
    const lines = wrap(text, textWidth);
    const first = visibleLength(term) > termWidth ? [indent + term] : [];
    return [
      ...first,
      ...lines.map((line, i) => {
        const left = i === 0 && first.length === 0 ? term : "";
        const space = " ".repeat(termWidth - visibleLength(left));
        return `${indent}${left}${space}  ${line}`.trimEnd();
      }),
    ];
  });
}

function flagTerm(key: string, flag: Flag): string {
  const short = flag.short === undefined ? "    " : `-${flag.short}, `;
  return short + flagForm(key, flag);
}

function flagText(flag: Flag, variable: string | undefined): string {
  const notes = [
    ...(flag.defaultText === "" ? [] : [`default ${flag.defaultText}`]),
    ...(flag.kind === "list" ? ["may be repeated"] : []),
    ...(variable === undefined ? [] : [variable]),
  ];
  return notes.length === 0 ? flag.help : `${flag.help} [${notes.join("; ")}]`;
}

export function commandHelp(command: Command, style: HelpStyle): string[] {
  const { bold, cyan } = style.paint;
  const width = Math.min(100, style.columns);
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
    lines.push(...glossary(command.positionals.map(({ name, help }) => [name, help]), width));
  }
  const { own, shared } = flagGroups(command.flags);
  for (const [title, flags] of [["Flags", own], ["To reach a cluster", shared]] as const) {
    if (flags.length === 0) continue;
    lines.push("", bold(title));
    lines.push(...glossary(
      flags.map((
        [key, flag],
      ) => [flagTerm(key, flag), flagText(flag, variableOf(command.name, key))]),
      width,
    ));
  }
  lines.push("", bold("Examples"));
  for (const [example, note] of Object.entries(command.examples)) {
    lines.push(indent + cyan(example), ...wrap(note, width - 6).map((line) => `      ${line}`));
  }
  return lines;
}

/**
 * Returns the top-level help, with the command list.
 *
 * @param commands The commands in display order. Hidden commands are omitted.
 */
export function generalHelp(
  commands: readonly Command[],
  version: string,
  style: HelpStyle,
): string[] {
  const { bold, cyan } = style.paint;
  const width = Math.min(100, style.columns);
  const shown = commands.filter((command) => command.hidden !== true);
  return [
    `${bold("flowmq")} ${version}: a replicated message queue in one executable`,
    "",
    bold("Usage"),
    `${indent}flowmq COMMAND [arguments] [flags]`,
    "",
    bold("Commands"),
    ...glossary(shown.map(({ name, summary }) => [name, summary]), width),
    "",
    bold("A first minute"),
    `${indent}${cyan("flowmq demo")}`,
    `      Three nodes, one killed, nothing lost: watch it.`,
    `${indent}${cyan("flowmq serve &")}`,
    `${indent}${cyan("echo hello | flowmq pub greetings")}`,
    `${indent}${cyan("flowmq sub greetings --count 1")}`,
    `      A node of your own, a message in, the message out.`,
    "",
    ...wrap(
      "flowmq COMMAND --help tells all about a command, flowmq help exit-codes what a script can " +
        "rely on. A flag can also be set by an environment variable if its help names one.",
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
    ...glossary(
      commands.map(({ name, summary }) => [name, summary]),
      Math.min(100, style.columns),
    ),
    "",
    `flowmq ${group} COMMAND --help tells all about one of them.`,
  ];
}

export function exitCodeHelp(style: HelpStyle): string[] {
  return [
    style.paint.bold("Exit codes"),
    ...glossary(
      Object.entries(exitCodeMeanings),
      Math.min(100, style.columns),
    ),
  ];
}
