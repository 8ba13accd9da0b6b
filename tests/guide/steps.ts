/**
 * Reads the code blocks of a manual page as the steps that a reader takes. "Examples in the manual"
 * in `docs/internals/testing.md` has the rules for authors.
 *
 * @module
 */

export interface SaveFile {
  readonly kind: "save";
  readonly line: number;
  readonly name: string;
  readonly text: string;
}

export interface Command {
  readonly kind: "command";
  readonly line: number;
  /** Absent if the block shows further output of a terminal. */
  readonly input: string | undefined;
  /** The command keeps running in this terminal. Without one, it runs to its end. */
  readonly terminal: string | undefined;
  readonly output: string[];
  readonly isUnordered: boolean;
  readonly exitCode: number;
}

export type Step = SaveFile | Command;

export interface Block {
  readonly line: number;
  readonly language: string;
  /** The words after the language. One without `=` has an empty value. */
  readonly options: ReadonlyMap<string, string>;
  readonly text: string;
}

export const INTERRUPT = "^C";

export function blocksOf(markdown: string): Block[] {
  return [...markdown.matchAll(/^( *)```(.*)\n([^]*?)^\1```$/gm)].map((match) => {
    const [language, ...words] = match[2]!.split(" ");
    return {
      line: markdown.slice(0, match.index).split("\n").length,
      language: language!,
      options: new Map(words.map((word) => [word.split("=")[0]!, word.split("=")[1] ?? ""])),
      text: match[3]!.replaceAll(new RegExp(`^${match[1]}`, "gm"), ""),
    };
  });
}

function commandIn({ line, options }: Block, input: string | undefined): Command {
  return {
    kind: "command",
    line,
    input,
    terminal: options.get("terminal"),
    output: [],
    isUnordered: options.has("unordered"),
    exitCode: Number(options.get("exit") ?? 0),
  };
}

function commandsIn(block: Block): Command[] {
  const commands: Command[] = [];
  for (const line of block.text.trimEnd().split(/(?<!\\)\n/)) {
    const input = line === INTERRUPT ? line : line.match(/^\$ ([^]*)/)?.[1];
    if (input !== undefined || commands.length === 0) commands.push(commandIn(block, input));
    if (input === undefined) commands.at(-1)!.output.push(line);
  }
  return commands;
}

/** Throws if the page has an example that no step runs, or a program without its output. */
export function stepsOf(page: string, markdown: string): Step[] {
  const steps: Step[] = [];
  const blocks = blocksOf(markdown);
  for (let block; (block = blocks.shift()) !== undefined;) {
    const { line, language, options, text } = block;
    const name = options.get("file") ?? text.match(/^\/\/ ([\w-]+\.m?[jt]s)\b/)?.[1];
    if (options.has("diagram") || options.has("tested-by")) continue;
    if (language === "console") steps.push(...commandsIn(block));
    else if (name !== undefined) steps.push({ kind: "save", line, name, text });
    else if (language === "ts" && blocks[0]?.language === "text") {
      const [name, shown] = [`example_${line}.ts`, blocks.shift()!];
      const output = shown.text.trimEnd().split("\n");
      steps.push({ kind: "save", line, name, text });
      steps.push({ ...commandIn(shown, `deno run -A ${name}`), output });
    } else {
      throw new Error(
        `${page}:${line}: no test runs this ${language} block. ` +
          'See "Examples in the manual" in docs/internals/testing.md.',
      );
    }
  }
  for (const [at, step] of steps.entries()) {
    if (step.kind !== "save") continue;
    const isUsed = steps.some((other, otherAt) =>
      other.kind === "save"
        ? other.name !== step.name && other.text.includes(step.name)
        : otherAt > at && other.input?.includes(step.name)
    );
    if (!isUsed) throw new Error(`${page}:${step.line}: no command or file names ${step.name}`);
  }
  return steps;
}

function matchesLine(shown: string, printed: string): boolean {
  const squeeze = (text: string): string => text.trim().replaceAll(/\s+/g, " ");
  const pattern = squeeze(shown).split("…").map((part) => RegExp.escape(part)).join(".*");
  return new RegExp(`^${pattern}$`).test(squeeze(printed));
}

/**
 * Compares the lines that a page shows with those that were printed, without blank lines. `…`
 * stands for any text within a line, and on a line of its own for any number of lines.
 *
 * @param isComplete Whether the shown lines must cover all printed ones.
 * @returns The number of printed lines that the shown ones cover, or `undefined` if they differ.
 */
export function matchOutput(
  { output, isUnordered }: Pick<Command, "output" | "isUnordered">,
  printed: readonly string[],
  isComplete: boolean,
): number | undefined {
  const shown = output.filter((line) => line.trim() !== "");
  const from = (at: number, printedAt: number): number | undefined => {
    if (at === shown.length) {
      return isComplete && printedAt < printed.length ? undefined : printedAt;
    }
    const isLeft = printedAt < printed.length;
    if (shown[at] === "…") {
      return from(at + 1, printedAt) ?? (isLeft ? from(at, printedAt + 1) : undefined);
    }
    if (!isLeft) return undefined;
    if (isUnordered) {
      const found = shown.findIndex((line, i) => i >= at && matchesLine(line, printed[printedAt]!));
      if (found > at) shown.splice(at, 0, ...shown.splice(found, 1));
    }
    return matchesLine(shown[at]!, printed[printedAt]!) ? from(at + 1, printedAt + 1) : undefined;
  };
  return from(0, 0);
}
