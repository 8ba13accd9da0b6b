import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { flowmq, withDirectory } from "../_testing.ts";
import { type ExplicitValue, flagName, parseArguments } from "../flags/arguments.ts";
import { variableName, withVariables } from "../flags/variables.ts";
import { loadSettings, readConfig } from "../flags/config_file.ts";
import { settingJson, settingsText } from "../flags/config_text.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { UsageError } from "../terminal/failures.ts";
import {
  addressFlag,
  choiceFlag,
  choicesFlag,
  clusterFlag,
  durationFlag,
  headersFlag,
  integerFlag,
  integersFlag,
  pathFlag,
  serversFlag,
  sizeFlag,
  switchFlag,
  textFlag,
  timeFlag,
  toggleFlag,
} from "../flags/flags.ts";
import { MemoryTerminal } from "../terminal/_memory_terminal.ts";
import { freePort } from "../local_cluster/ports.ts";
import { until } from "../../tests/waiting.ts";

const help = "For the test.";
const settings = withVariables({
  label: textFlag({ help, default: "none" }),
  directory: pathFlag({ help }),
  count: integerFlag({ help, minimum: 1, default: 1 }),
  parts: integersFlag({ help, minimum: 0 }),
  wait: durationFlag({ help, default: "1s" }),
  size: sizeFlag({ help, minimum: 1, maximum: 1 << 30, default: "1MiB" }),
  since: timeFlag({ help }),
  listen: addressFlag({ help, default: "a:1" }),
  server: serversFlag({ help, default: "a:1" }),
  cluster: clusterFlag({ help }),
  level: choiceFlag(["low", "high", "top"], { help, default: "low" }),
  kinds: choicesFlag(["a", "b", "c"], { help }),
  noWait: switchFlag({ help }),
  loud: toggleFlag({ help }),
  header: headersFlag({ help }),
  token: textFlag({ help, isSecret: true }),
  pin: integerFlag({ help, minimum: 1, maximum: 9_999, isSecret: true }),
});
const table = {
  name: "test",
  positionals: [],
  flags: { ...settings, config: pathFlag({ help }) },
  settings,
};

async function withFile<T>(text: string | Uint8Array, test: (path: string) => T): Promise<T> {
  let result: T | undefined;
  await withDirectory(async (directory) => {
    const path = `${directory}/flowmq.toml`;
    await Deno.writeFile(path, typeof text === "string" ? new TextEncoder().encode(text) : text);
    result = await test(path);
  });
  return result!;
}

/** All problems of a file, each with its line. */
function problemsOf(text: string): Promise<string[]> {
  return withFile(
    text,
    (path) => readConfig(path, settings).problems.map(({ line, problem }) => `${line}: ${problem}`),
  );
}

Deno.test("a flag overrides its variable, which overrides the file, which overrides the default", async () => {
  // For each flag type, its value in the file, in the variable and on the command line.
  const cases: Record<Exclude<keyof typeof settings, "pin">, [string, string, string]> = {
    label: [`"one"`, "two", "three"],
    directory: [`"/one"`, "/two", "/three"],
    count: ["1_000", "2", "3"],
    parts: ["[1, 11]", "2", "3"],
    wait: [`"10s"`, "20s", "30s"],
    size: [`"1KiB"`, "2KiB", "3KiB"],
    since: [`"2026-01-01T00:00Z"`, "2026-01-02T00:00Z", "2026-01-03T00:00Z"],
    listen: [`"[::1]:1"`, "b:2", "b:3"],
    server: [`["b:1", "c"]`, "b:2", "b:3"],
    cluster: [`["1=b:1", "2=c:1"]`, "1=b:2", "1=b:3"],
    level: [`"high"`, "top", "low"],
    kinds: [`["a", "b"]`, "b", "c"],
    noWait: ["true", "false", "true"],
    loud: ["true", "false", "true"],
    header: [`["n:1", "m:1"]`, "n:2", "n:3"],
    token: [`"one"`, "two", "three"],
  };
  for (const [key, [inFile, inVariable, asFlag]] of Object.entries(cases)) {
    const name = flagName(key);
    const flag = settings[key as keyof typeof settings];
    await withFile(`${name.slice(2)} = ${inFile}\n`, (path) => {
      const read = (words: string[], variable = "") => {
        const { flags, given } = parseArguments(
          [...words, "--config", path],
          table,
          (one) => one === variableName(key) ? variable : undefined,
          loadSettings,
        );
        const found = given.get(key as keyof typeof settings);
        return [flags[key as keyof typeof settings], found?.from, found?.place];
      };
      const plain = (text: string) =>
        flag.isSecret ? text : parseArguments([`${name}=${text}`], table, () => undefined).flags[
          key as keyof typeof settings
        ];
      const [value, from, place] = read([]);
      assertEquals([from, place], ["file", `${path}:1`]);
      const text = JSON.parse(inFile.replace("_", ""));
      assertEquals(
        value,
        flag.kind === "list" ? text.map(flag.parse) : plain([text].flat().join()),
        key,
      );
      assertEquals(read([], inVariable), [plain(inVariable), "variable", variableName(key)]);
      if (flag.isSecret) return;
      assertEquals(read([`${name}=${asFlag}`], inVariable), [plain(asFlag), "flag", name]);
    });
  }
});

Deno.test("config files saved by editors and Windows are read correctly", async () => {
  const clean = 'label = "ä # b"\nparts = [\n  1, # the first\n  2\n]\nno-wait = true\n';
  const expected = { label: "ä # b", parts: [1, 2], noWait: true };
  const utf16 = Uint8Array.from(
    [..."\ufeff" + clean].flatMap((
      letter,
    ) => [letter.charCodeAt(0) & 255, letter.charCodeAt(0) >> 8]),
  );
  for (
    const saved of [
      clean,
      clean.trimEnd(),
      clean.replaceAll("\n", "\r\n"),
      clean.replaceAll("\n", "\r"),
      "\ufeff" + clean,
      clean.replaceAll(" = ", "\t=\t").replaceAll("\n", " \t\n"),
      clean.replaceAll(" = ", "="),
      clean.replace("true", "true# yes"),
      `# flowmq\n\n${clean}\n\n`,
      clean.replace("no-wait", "\u00a0\u00a0no-wait"),
      clean.replaceAll(" = ", "\u00a0=\u00a0"),
      utf16,
    ]
  ) {
    const read = await withFile(saved, (path) => readConfig(path, settings));
    assertEquals(read.problems, []);
    const values = [...read.settings].map(([key, { value }]) => [key, value]);
    assertEquals(Object.fromEntries(values), expected);
  }
});

Deno.test("a config file that is not text is rejected with its name and the cause", async () => {
  for (
    const [text, cause] of [
      ['data = "/srv/donn\xe9es"\r\n', "is not valid UTF-8"],
      ["node = 1\r\nd\0a\0t\0a\0", "has NUL bytes, as in UTF-16 without a byte order mark"],
    ] as const
  ) {
    await withFile(Uint8Array.from(text, (letter) => letter.charCodeAt(0)), async (path) => {
      const { code, stderr } = await flowmq(["config", "check", path]);
      assertEquals(
        [code, stderr],
        [ExitCode.usage, [`flowmq: ${path} ${cause}: save it as UTF-8`]],
      );
    });
  }
});

Deno.test("every config error is reported with its line and a fix", async () => {
  const cases = [
    ['lable = "x"', "unknown setting lable; did you mean label?"],
    ["no_wait = true", "unknown setting no_wait; did you mean no-wait?"],
    ["zebra = 1", "unknown setting zebra (flowmq config print lists them all)"],
    ["[ a.b ]", "sections are not supported: remove [ a.b ]"],
    ["[server]", "sections are not supported: remove [server]"],
    [
      "listen = 10.0.0.1:7400 # here",
      'cannot read the value of listen: write listen = "10.0.0.1:7400"',
    ],
    ["listen: b:1", 'cannot read the value of listen: write listen = "b:1"'],
    ["listen b:1", 'cannot read the value of listen: write listen = "b:1"'],
    ["label = “x”", 'cannot read the value of label: write label = "x"'],
    ["label = 'x", 'cannot read the value of label: write label = "x"'],
    ["label = 5", 'cannot read the value of label: write label = "5"'],
    ["label =", 'cannot read the value of label: write label = "…"'],
    ['label = ""', "label has an empty or unsupported value: remove it to use the default"],
    ['label = ["a", "b"]', "label must be a single value, not a list"],
    [
      'directory = "C:\\flowmq"',
      "cannot read the value of directory: write directory = 'C:\\flowmq'",
    ],
    ["no-wait = yes", "cannot read the value of no-wait: write no-wait = true"],
    ["no-wait = Off", "cannot read the value of no-wait: write no-wait = false"],
    ["no-wait = 7", 'cannot use no-wait "7": expected true or false'],
    ["count = true", 'cannot use count "true": expected an integer of 1 or more'],
    ["count = 0", 'cannot use count "0": expected an integer of 1 or more'],
    ["wait = 10", 'cannot use wait "10": it needs a unit, such as 10s or 10m'],
    ["size = 64KiB", 'cannot read the value of size: write size = "64KiB"'],
    ['size = "2GiB"', 'cannot use size "2GiB": expected 1B to 1GiB'],
    ["parts = [1, 2", 'cannot read the value of parts: write parts = ["…", "…"]'],
    ["pin = 12345", "cannot use pin (value hidden): expected an integer from 1 to 9999"],
    ["token = secret", 'cannot read the value of token: write token = "…"'],
    ["token = 12345", 'cannot read the value of token: write token = "…"'],
  ] as const;
  for (const [line, problem] of cases) {
    const problems = (await problemsOf(line)).map((one) => one.replace(/ \(invalid TOML: .*/, ""));
    assertEquals(problems, [`1: ${problem}`]);
  }
  assertEquals(await problemsOf('label = "a"\n\nlabel = "b"\n'), [
    "3: label is already set on line 1: remove one of them",
  ]);
  assertEquals(await problemsOf('parts = [\n  1,\n]\n"count" = 0\nwait = 1\n'), [
    '4: cannot use count "0": expected an integer of 1 or more',
    '5: cannot use wait "1": it needs a unit, such as 1s or 1m',
  ]);
  const [syntax] = await problemsOf('token = "secret"\n[ a b ]');
  assertMatch(syntax!, /^2: invalid TOML: (?!.*secret).*$/);
  assertEquals((await problemsOf("count = 1 parts = 2")).length, 1);
  const [problem] = await problemsOf('directory = "~/data"');
  assertEquals(problem?.endsWith("~, which is not expanded: use an absolute path"), true, problem);
  await withFile("wait = 1\ncount = 0", (path) => {
    const { message } = assertThrows(() => loadSettings(path, settings), UsageError);
    assertEquals(
      message,
      `${path}:1: cannot use wait "1": it needs a unit, such as 1s or 1m ` +
        `(and 1 more: see flowmq config check ${path})`,
    );
  });
});

Deno.test("a relative path in a config file is resolved against the file", async () => {
  await withFile('directory = "data"', (path) => {
    const { settings: read } = readConfig(path, settings);
    assertEquals(read.get("directory")?.value, path.replace("flowmq.toml", "data"));
  });
});

Deno.test("settings round-trip through a config file, and secrets are omitted", async () => {
  const words = [
    '--label=a "b" \\n',
    "--directory=/data",
    "--count=2",
    "--parts=1,2",
    "--wait=1h30m",
    "--size=64KiB",
    "--listen=[::1]:1",
    "--server=a:1,b:1",
    "--cluster=1=a:1, 2=b:1",
    "--level=top",
    "--kinds=a,c",
    "--no-wait",
    "--no-loud",
    "--header=n:1",
    "--header=m:2",
  ];
  const secrets: Record<string, string> = { FLOWMQ_TOKEN: "hidden", FLOWMQ_PIN: "1234" };
  const { given } = parseArguments(words, table, (name) => secrets[name]);
  const text = settingsText(settings, given).join("\n");
  assert(!/hidden|1234/.test(text));
  assertMatch(text, /^# token = "TEXT" +# secret, from FLOWMQ_TOKEN$/m);
  assertEquals(settingJson("token", settings.token, given.get("token")), {
    name: "token",
    value: null,
    from: "variable",
    place: "FLOWMQ_TOKEN",
  });
  const read = await withFile(text, (path) => loadSettings(path, settings));
  const values = (all: ReadonlyMap<string, ExplicitValue>) =>
    Object.fromEntries(
      [...all].filter(([key]) => !["token", "pin"].includes(key)).map((
        [key, { value }],
      ) => [key, value]),
    );
  assertEquals(values(read), values(given));
});

Deno.test("flowmq config check reports all errors, or that there are none", async () => {
  await withFile('lisen = "a:1"\nnode = 3\ncluster = ["1=a:1", "2=b:1"]\n', async (path) => {
    const { code, stdout } = await flowmq(["config", "check", path]);
    assertEquals(code, ExitCode.failed);
    assertEquals(stdout.trimEnd().split("\n"), [
      `${path}:1: unknown setting lisen; did you mean listen?`,
      `${path}:2: --node 3 is not in --cluster, which lists 1, 2`,
      `${path}: 2 settings, 2 errors`,
    ]);
    const json = JSON.parse((await flowmq(["config", "check", path, "--json"])).stdout);
    assertEquals(json.problems[0], {
      line: 1,
      name: "lisen",
      problem: "unknown setting lisen; did you mean listen?",
    });
    const serving = await flowmq(["serve", "--config", path]);
    assertEquals(serving.code, ExitCode.usage);
    assertMatch(serving.stderr.join(), /:1: unknown setting lisen; did you mean listen\?$/);
  });
  await withFile('cluster = ["1=localhost:1"]', async (path) => {
    const terminal = new MemoryTerminal({ variables: { FLOWMQ_CONFIG: path } });
    const { code, stdout, stderr } = await flowmq(["config", "check"], terminal);
    assertEquals([code, stdout], [ExitCode.ok, `${path}: 1 setting, no errors\n`]);
    assertMatch(stderr.join(), /each node its number with --node or FLOWMQ_NODE/);
  });
  for (
    const [other, problem] of [
      ['amqp = "a:1"', /:2: --amqp and --amqp-plaintext are both a:1/],
      ['tls-client-ca = "ca.crt"', /:2: --amqp-plaintext would admit clients without/],
      ['amqp = "a:2"', /no errors/],
    ] as const
  ) {
    await withFile(`${other}\namqp-plaintext = "a:1"\ninsecure = true`, async (path) => {
      assertMatch((await flowmq(["config", "check", path])).stdout, problem);
    });
  }
  const missing = await flowmq(["config", "check", "/nowhere/flowmq.toml"]);
  assertEquals(
    [missing.code, missing.stderr],
    [ExitCode.usage, ["flowmq: cannot read /nowhere/flowmq.toml: no such file or directory"]],
  );
});

Deno.test("flowmq config print shows the source of each setting, and its output round-trips", async () => {
  const text =
    'listen = "127.0.0.1:0"\nsegment-bytes = "16MiB"\nshards = 2\ncluster = ["7=b:1", "8=c:1"]';
  await withFile(text, async (path) => {
    const terminal = new MemoryTerminal({ variables: { FLOWMQ_SHARDS: "3" } });
    const words = ["config", "print", "--config", path, "--node=7", "--no-auto-create"];
    const { stdout } = await flowmq(words, terminal);
    assertMatch(stdout, new RegExp(`^listen = "127.0.0.1:0" +# ${path}:1$`, "m"));
    assertMatch(stdout, /^shards = 3 +# FLOWMQ_SHARDS$/m);
    assertMatch(stdout, /^node = 7 +# --node$/m);
    assertMatch(stdout, /^# peer = "b:1" +# default$/m);
    assertMatch(stdout, /^# advertise = "HOST:PORT" +# not set$/m);
    const values = (lines: string) =>
      lines.trimEnd().split("\n").map((line) => JSON.parse(line)).map((
        { name, value },
      ) => [name, value]);
    const first = await flowmq(
      [...words, "--json"],
      new MemoryTerminal({ variables: { FLOWMQ_SHARDS: "3" } }),
    );
    const again = await withFile(
      stdout,
      (printed) => flowmq(["config", "print", "--json", "--config", printed]),
    );
    assertEquals(values(again.stdout), values(first.stdout));
  });
});

Deno.test("flowmq serve --config starts a node with the settings of the file", async () => {
  const server = `127.0.0.1:${freePort()}`;
  const text = `listen = "${server}"\npeer = "127.0.0.1:0"\ndata = "here"\nno-auto-create = true\n`;
  await withFile(text, async (path) => {
    const terminal = new MemoryTerminal({ variables: { FLOWMQ_CONFIG: path } });
    const serving = flowmq(["serve"], terminal);
    const { code, stderr } = await flowmq(["pub", "mail", "hello", "-s", server]);
    assertEquals(code, ExitCode.notFound, stderr.join());
    await until("the node has said where its data is", () => terminal.stdout.bytes.length > 0);
    terminal.interrupt();
    const { stdout } = await serving;
    assertMatch(stdout, new RegExp(path.replace("flowmq.toml", "here")));
  });
});

Deno.test("the config files in the docs are valid", async () => {
  const page = await Deno.readTextFile(
    new URL("../../docs/operations/deployment.md", import.meta.url),
  );
  const files = [...page.matchAll(/```toml\n(.*?)```/gs)].map(([, text]) => text!);
  assert(files.length > 0);
  for (const file of files) {
    await withFile(file.replace('"/var/lib/flowmq"', '"data"'), async (path) => {
      // The manual installs the node's folder first.
      Deno.mkdirSync(path.replace("flowmq.toml", "data/secure"), { recursive: true });
      assertEquals((await flowmq(["config", "check", path])).code, ExitCode.ok);
    });
  }
});

Deno.test("flowmq config check applies the rule for ports beyond loopback", async () => {
  const listen = 'data = "data"\nlisten = "192.0.2.1:7400"\n';
  const tls = 'tls-cert = "c"\ntls-key = "k"\n';
  const cases: [string, RegExp][] = [
    [listen, /--listen 192.0.2.1:7400 .* lacks TLS and authentication.*secure init.*--insecure/],
    [listen + tls, /lacks authentication/],
    ['data = "data"\ncluster = ["4=a:1", "5=b:1"]', /--peer a:1 .*--nodes a,b /],
    [`${listen}${tls}admin-token-file = "t"`, /no errors/],
    [`${listen}secure-dir = "s"`, /no errors/],
    [`${listen}insecure = true`, /no errors/],
  ];
  for (const [text, expected] of cases) {
    await withFile(text, async (path) => {
      assertMatch((await flowmq(["config", "check", path])).stdout, expected);
    });
  }
});
