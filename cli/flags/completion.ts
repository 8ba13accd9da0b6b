/**
 * Generates shell completion scripts from the command declarations. The scripts are self-contained,
 * because starting the program on every Tab would be too slow.
 *
 * @module
 */

import { flagName } from "./arguments.ts";
import type { Command } from "./command.ts";
import type { Flag } from "./flags.ts";

/** A completion candidate. */
interface Word {
  readonly word: string;
  /** A one-line description. */
  readonly help: string;
  /** For a flag with a value: its choices, or an empty array if any text is allowed. */
  readonly values?: readonly string[];
}

/** Maps a command prefix, such as `queue` or `queue add`, to its candidates. */
type Places = ReadonlyMap<string, readonly Word[]>;

/** The script generator of each shell. */
const writers = { bash: bashScript, zsh: zshScript, fish: fishScript } as const;

export type Shell = keyof typeof writers;
export const shells = Object.keys(writers) as readonly Shell[];

export function completionScript(shell: Shell, commands: readonly Command[]): string {
  return writers[shell](placesOf(commands.filter((command) => command.hidden !== true)));
}

function placesOf(commands: readonly Command[]): Places {
  const places = new Map<string, Word[]>([["", [{ word: "help", help: "Tell how to use it" }]]]);
  for (const { name, summary, flags } of commands) {
    const words = name.split(" ");
    for (const [i, word] of words.entries()) {
      const place = words.slice(0, i + 1).join(" ");
      if (places.has(place)) continue;
      const help = place === name ? summary : `Commands that begin with ${place}`;
      places.get(words.slice(0, i).join(" "))!.push({ word, help });
      places.set(place, []);
    }
    places.get(name)!.push(
      ...Object.entries(flags).flatMap(([key, flag]) => flagWords(flagName(key), flag)),
      { word: "--help", help: "Tell how to use it" },
    );
  }
  return places;
}

function flagWords(word: string, flag: Flag): Word[] {
  const help = flag.help.replace(/(\. .*|[.:])$/s, "");
  switch (flag.kind) {
    case "switch":
      return [{ word, help }];
    case "toggle":
      return [{ word, help }, { word: word.replace("--", "--no-"), help: `The opposite: ${help}` }];
    case "value":
    case "list": {
      const isChoice = /^[a-z-]+(\|[a-z-]+)+$/.test(flag.valueName);
      return [{ word, help, values: isChoice ? flag.valueName.split("|") : [] }];
    }
  }
}

/** Returns one `case` branch for each flag that takes a value, across all commands. */
function valueBranches(places: Places, branch: (values: readonly string[]) => string): string[] {
  const branches = new Map<string, string>();
  for (const { word, values } of [...places.values()].flat()) {
    if (values !== undefined) branches.set(word, `    ${word}) ${branch(values)} ;;`);
  }
  return [...branches.values()];
}

/** Quotes text in a way that works in all three shells. */
function quoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}

function placePattern(places: Places): string {
  return [...places.keys()].filter((place) => place !== "").map(quoted).join("|");
}

function bashScript(places: Places): string {
  const branches = [...places].map(([place, words]) =>
    `    ${quoted(place)}) words=${quoted(words.map(({ word }) => word).join(" "))} ;;`
  );
  return `\
# Completes flowmq in bash. Written by: flowmq completion bash
_flowmq() {
  local word=\${COMP_WORDS[COMP_CWORD]} before=\${COMP_WORDS[COMP_CWORD - 1]} place= words= i
  # For bash, --flag=value is three words; for bash 3, the one of macOS, it is one.
  if [[ $before == = ]]; then before=\${COMP_WORDS[COMP_CWORD - 2]}; fi
  if [[ $word == = ]]; then word=; fi
  if [[ $word == --*=* ]]; then before=\${word%%=*} word=\${word#*=}; fi
  for ((i = 1; i < COMP_CWORD; i++)); do
    case "\${place:+$place }\${COMP_WORDS[i]}" in
      ${placePattern(places)}) place="\${place:+$place }\${COMP_WORDS[i]}" ;;
    esac
  done
  case $place in
${branches.join("\n")}
  esac
  # Flags are offered behind a dash only: elsewhere files are.
  if [[ $words == --* && $word != -* ]]; then words=; fi
  case $before in
${valueBranches(places, (values) => `words=${quoted(values.join(" "))}`).join("\n")}
  esac
  COMPREPLY=($(compgen -W "$words" -- "$word"))
}
complete -o default -F _flowmq flowmq
`;
}

function zshScript(places: Places): string {
  const branches = [...places].map(([place, words]) => {
    const described = words.map(({ word, help }) => `      ${quoted(`${word}:${help}`)}`);
    return `    ${quoted(place)}) found=(\n${described.join("\n")}\n    ) ;;`;
  });
  const valueBranch = (values: readonly string[]) =>
    values.length === 0 ? "_files; return" : `compadd -- ${values.join(" ")}; return`;
  return `\
#compdef flowmq
# Completes flowmq in zsh. Written by: flowmq completion zsh
_flowmq() {
  local place= word before=$words[CURRENT-1]
  local -a found
  for word in "\${(@)words[2,CURRENT-1]}"; do
    case "\${place:+$place }$word" in
      ${placePattern(places)}) place="\${place:+$place }$word" ;;
    esac
  done
  # For zsh, --flag=value is one word.
  if [[ $PREFIX == --*=* ]]; then before=\${PREFIX%%=*}; compset -P 1 '*='; fi
  case $before in
${valueBranches(places, valueBranch).join("\n")}
  esac
  case $place in
${branches.join("\n")}
  esac
  # Flags are offered behind a dash only: elsewhere files are.
  if [[ $found[1] == --* && $PREFIX != -* ]]; then _files; else _describe flowmq found; fi
}
# Called by the completion system, or read by a start-up file.
if [[ $funcstack[1] == _flowmq ]]; then
  _flowmq "$@"
else
  (( $+functions[compdef] )) || { autoload -Uz compinit && compinit }
  compdef _flowmq flowmq
fi
`;
}

function fishScript(places: Places): string {
  const lines = [...places].flatMap(([place, words]) =>
    words.map(({ word, help, values }) => {
      const name = word.startsWith("--") ? `-l ${word.slice(2)}` : `-f -a ${word}`;
      const value = values === undefined
        ? ""
        : values.length === 0
        ? " -r"
        : ` -x -a ${quoted(values.join(" "))}`;
      return `complete -c flowmq -n ${quoted(`__flowmq_at ${quoted(place)}`)} ` +
        `${name}${value} -d ${quoted(help)}`;
    })
  );
  return `\
# Completes flowmq in fish. Written by: flowmq completion fish
function __flowmq_at
    set -l place ''
    for word in (commandline -opc)[2..-1]
        set -l longer (string trim -- "$place $word")
        if contains -- $longer ${placePattern(places).replaceAll("|", " ")}
            set place $longer
        end
    end
    test "$place" = "$argv[1]"
end
${lines.join("\n")}
`;
}
