import { assert, assertEquals, assertMatch } from "@std/assert";
import { flowmq } from "../_testing.ts";
import { ExitCode } from "../terminal/exit_codes.ts";

async function hasShell(name: string): Promise<boolean> {
  try {
    return (await new Deno.Command(name, { args: ["-c", "exit 0"] }).output()).success;
  } catch {
    return false;
  }
}

/** Loads the script in a new shell, and returns the completions for the last word of a line. */
async function offered(
  shell: "bash" | "fish",
  words: readonly string[],
): Promise<readonly string[]> {
  const { stdout: script } = await flowmq(["completion", shell]);
  const ask = {
    bash: `COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _flowmq; printf '%s\\n' "\${COMPREPLY[@]}"`,
    fish: `complete -C "$argv"`,
  }[shell];
  // The script is longer than an argument may be.
  const path = Deno.makeTempFileSync();
  Deno.writeTextFileSync(path, `${script}\n${ask}`);
  const output = await new Deno.Command(shell, {
    args: [path, ...words],
    env: { LC_ALL: "C.UTF-8" },
  })
    .output().finally(() => Deno.removeSync(path));
  assertEquals(new TextDecoder().decode(output.stderr), "");
  const lines = new TextDecoder().decode(output.stdout).trim().split("\n");
  return lines.map((line) => line.split("\t")[0]!);
}

for (const shell of ["bash", "fish"] as const) {
  Deno.test({
    name: `${shell} completes commands, flags and their values`,
    ignore: !await hasShell(shell),
    async fn() {
      assertEquals(await offered(shell, ["flowmq", "ser"]), ["serve"]);
      assertEquals(await offered(shell, ["flowmq", "queue", "dl"]), ["dlq"]);
      const dlq = await offered(shell, ["flowmq", "queue", "dlq", ""]);
      assertEquals(dlq.toSorted(), ["cancel", "ls", "purge", "redrive", "redrives"]);
      assertEquals(await offered(shell, ["flowmq", "queue", "add", "a", "--part"]), [
        "--partitions",
      ]);
      assertEquals(await offered(shell, ["flowmq", "queue", "edit", "--no-dead"]), [
        "--no-dead-letter-expired",
        "--no-dead-letter-overflow",
      ]);
      assertEquals(await offered(shell, ["flowmq", "serve", "--log-format", "j"]), ["json"]);
    },
  });
}

Deno.test({
  name: "bash completes values after an equals sign, and file names for free-form values",
  ignore: !await hasShell("bash"),
  async fn() {
    assertEquals(await offered("bash", ["flowmq", "serve", "--log-format", "=", "t"]), ["text"]);
    assertEquals(await offered("bash", ["flowmq", "serve", "--log-format", "="]), ["text", "json"]);
    assertEquals(await offered("bash", ["flowmq", "serve", "--log-format=t"]), ["text"]);
    assertEquals(await offered("bash", ["flowmq", "serve", "--data", ""]), [""]);
    assertEquals(await offered("bash", ["flowmq", "pub", "orders", ""]), [""]);
  },
});

/**
 * A zsh script that types each line and a Tab into another zsh on a pseudo-terminal, once that
 * shell is reading keys again. Forces Emacs bindings for Ctrl-A and Ctrl-E, because zsh would
 * otherwise follow the user's editor.
 */
const typist = `
zmodload zsh/zpty
zpty -b typed zsh -f -i
type() {
  rm -f ready
  zpty -w typed "$1"
  until [[ -e ready ]]; do sleep 0.1; done
}
type "bindkey -e; zle-line-init() { print > ready }; zle -N zle-line-init; source script"
for line in "$@"; do type "$line"$'\\t\\x01print -r -- "\\x05" >> lines'; done
cat lines
`;

Deno.test({
  name: "zsh completes commands, flags and their values, with only our line in its startup file",
  ignore: !await hasShell("zsh"),
  async fn() {
    const home = await Deno.makeTempDir({ prefix: "flowmq-zsh-" });
    await Deno.writeTextFile(`${home}/script`, (await flowmq(["completion", "zsh"])).stdout);
    const completed = {
      "flowmq ser": "flowmq serve",
      "flowmq queue dl": "flowmq queue dlq",
      "flowmq queue edit --no-dead-letter-e": "flowmq queue edit --no-dead-letter-expired",
      "flowmq serve --log-format j": "flowmq serve --log-format json",
      "flowmq serve --log-format=j": "flowmq serve --log-format=json",
      "flowmq serve --data=scr": "flowmq serve --data=script",
    };
    const { stdout } = await new Deno.Command("zsh", {
      args: ["-f", "-c", typist, "zsh", ...Object.keys(completed)],
      cwd: home,
      env: { HOME: home, ZDOTDIR: home, TERM: "dumb" },
      stderr: "inherit",
    }).output();
    const lines = new TextDecoder().decode(stdout).trimEnd().split("\n");
    assertEquals(lines, Object.values(completed));
    await Deno.remove(home, { recursive: true });
  },
});

Deno.test("flowmq completion supports three shells, and lists them", async () => {
  assert((await flowmq(["completion", "zsh"])).stdout.startsWith("#compdef flowmq\n"));
  const { code, stderr } = await flowmq(["completion", "tcsh"]);
  assertEquals(code, ExitCode.usage);
  assertMatch(stderr.join("\n"), /SHELL must be one of bash, zsh, fish, not "tcsh"/);
});
