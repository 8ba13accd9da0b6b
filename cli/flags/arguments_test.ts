import { assertEquals, assertThrows } from "@std/assert";
import { flagName, parseArguments, usageLine } from "./arguments.ts";
import { variableName, withVariables } from "./variables.ts";
import { UsageError } from "../terminal/failures.ts";
import {
  addressFlag,
  choiceFlag,
  clusterFlag,
  durationFlag,
  headersFlag,
  integerFlag,
  serversFlag,
  sizeFlag,
  switchFlag,
  textFlag,
  toggleFlag,
} from "./flags.ts";

const help = "For the test.";
const table = {
  name: "test",
  positionals: [
    { name: "QUEUE", help },
    { name: "BODY", help, optional: true, dashIsStream: true },
  ],
  flags: {
    key: textFlag({ help }),
    header: headersFlag({ short: "H", help }),
    server: serversFlag({ short: "s", help, default: "127.0.0.1:7400" }),
    whole: switchFlag({ help }),
    noWait: switchFlag({ help }),
    count: integerFlag({ help, minimum: 1 }),
    ...withVariables({
      timeout: durationFlag({ help, default: "10s", minimumMs: 1 }),
      loud: toggleFlag({ help }),
      messageBytesMax: sizeFlag({ help, default: "1MiB", minimum: 1, maximum: 1 << 24 }),
    }),
    listen: addressFlag({ help, default: "127.0.0.1:7400", allowPortZero: true }),
    cluster: clusterFlag({ help }),
    logFormat: choiceFlag(["text", "json"], { help, default: "text" }),
  },
} as const;

function parse(words: readonly string[], variables: Record<string, string> = {}) {
  return parseArguments(words, table, (name) => variables[name]);
}

function rejection(words: readonly string[], variables: Record<string, string> = {}): string {
  const error = assertThrows(() => parse(words, variables), UsageError);
  assertEquals(error.message.includes("\n"), false);
  return error.message;
}

Deno.test("parseArguments() applies the defaults of omitted flags", () => {
  const { flags, positionals, given } = parse(["mail"]);
  assertEquals(positionals, ["mail"]);
  assertEquals(given.size, 0);
  assertEquals(flags.key, undefined);
  assertEquals(flags.header, []);
  assertEquals(flags.server, ["127.0.0.1:7400"]);
  assertEquals(flags.timeout, 10_000);
  assertEquals(flags.whole, false);
  assertEquals(flags.messageBytesMax, 1 << 20);
});

Deno.test("parseArguments() distinguishes a disabled flag from an omitted one", () => {
  const loud = (...words: string[]) => parse(["mail", ...words]).flags.loud;
  assertEquals([loud(), loud("--loud"), loud("--no-loud")], [undefined, true, false]);
  assertEquals([loud("--loud=no"), loud("--loud", "--no-loud")], [false, false]);
  assertEquals(parse(["mail"], { FLOWMQ_LOUD: "off" }).flags.loud, false);
  assertEquals(parse(["--no-loud", "mail", "hi"]).positionals, ["mail", "hi"]);
  assertEquals([loud("--no-loud=yes"), loud("--no-loud=no")], [false, true]);
  assertEquals(rejection(["mail", "--loud=very"]).includes("expected true or false"), true);
});

Deno.test("parseArguments() reads long and short flags in every spelling", () => {
  for (
    const words of [
      ["mail", "--server", "a:1,b:2", "--header", "n:1", "-H", "m: 2"],
      ["--server=a:1,b:2", "mail", "--header=n:1", "-Hm: 2"],
      ["-s", "a:1,b:2", "-Hn:1", "--header", "m: 2", "mail"],
      ["-sa:1,b:2", "-H", "n:1", "-H=m: 2", "mail"].map((w) => w.replace("-H=", "-H")),
    ]
  ) {
    const { flags, positionals } = parse(words);
    assertEquals(positionals, ["mail"]);
    assertEquals(flags.server, ["a:1", "b:2"]);
    assertEquals(flags.header, [["n", "1"], ["m", "2"]]);
  }
});

Deno.test("parseArguments() never consumes the argument after a switch", () => {
  assertEquals(parse(["--whole", "true"]).positionals, ["true"]);
  assertEquals(parse(["--whole", "mail", "false"]).positionals, ["mail", "false"]);
  assertEquals(parse(["--whole=false", "mail"]).flags.whole, false);
});

Deno.test("parseArguments() supports switches whose name starts with no", () => {
  for (const words of [["--no-wait", "mail"], ["mail", "--no-wait"], ["mail", "--no-wait=yes"]]) {
    const { flags, positionals } = parse(words);
    assertEquals([flags.noWait, flags.whole, positionals], [true, false, ["mail"]]);
  }
  assertEquals(parse(["mail", "--no-wait=no"]).flags.noWait, false);
  assertEquals(rejection(["mail", "--no-whole"]).startsWith("unknown flag --no-whole"), true);
});

Deno.test("parseArguments() keeps numeric and empty positionals unchanged", () => {
  assertEquals(parse(["007", "1e3"]).positionals, ["007", "1e3"]);
  assertEquals(parse(["mail", ""]).positionals, ["mail", ""]);
});

Deno.test("parseArguments() treats everything after -- as positional", () => {
  assertEquals(parse(["mail", "--", "--whole"]).positionals, ["mail", "--whole"]);
  assertEquals(parse(["--whole", "--", "mail", "-5"]).flags.whole, true);
});

Deno.test("parseArguments() drops a dash only if it stands for stdin", () => {
  assertEquals(parse(["mail", "-"]).positionals, ["mail"]);
  assertEquals(parse(["-", "--whole"]).positionals, ["-"]);
  assertEquals(parse(["mail", "--", "-"]).positionals, ["mail", "-"]);
  assertEquals(parse(["mail", "-", "--"]).positionals, ["mail"]);
});

Deno.test("parseArguments() accepts a value that starts with a dash after an equals sign", () => {
  assertEquals(parse(["mail", "--key=-1"]).flags.key, "-1");
  assertEquals(rejection(["mail", "--key", "-1"]).startsWith("--key needs a value"), true);
});

Deno.test("parseArguments() takes a value from the environment unless a flag is given", () => {
  const variables = { FLOWMQ_MESSAGE_BYTES_MAX: "2KiB", FLOWMQ_WHOLE: "yes", FLOWMQ_TIMEOUT: "" };
  const { flags, given } = parse(["mail"], variables);
  assertEquals([flags.messageBytesMax, flags.whole, flags.timeout], [2_048, false, 10_000]);
  assertEquals([...given.keys()], ["messageBytesMax"]);
  assertEquals(parse(["mail", "--message-bytes-max=3KiB"], variables).flags.messageBytesMax, 3_072);
});

Deno.test("parseArguments() errors state the problem, the value and the fix", () => {
  assertEquals(
    rejection(["mail", "--lisen", "a:1"]),
    "unknown flag --lisen; did you mean --listen? (see flowmq test --help; put -- before text " +
      "that starts with a dash)",
  );
  assertEquals(rejection(["--zebra"]), "unknown flag --zebra (see flowmq test --help)");
  assertEquals(
    rejection([]),
    "QUEUE is missing: flowmq test QUEUE [BODY] [flags] (see flowmq test --help)",
  );
  assertEquals(
    rejection(["a", "b", "c"]),
    'unexpected argument "c": flowmq test QUEUE [BODY] [flags] (see flowmq test --help)',
  );
  assertEquals(
    rejection(["mail", "--count", "0"]),
    'cannot use --count "0": expected an integer of 1 or more',
  );
  assertEquals(
    rejection(["mail", "-H", "n=1", "-H", "m:2"]),
    'cannot use --header "n=1": expected NAME:VALUE',
  );
  assertEquals(
    rejection(["mail", "--log-format=xml"]),
    'cannot use --log-format "xml": expected text or json',
  );
  assertEquals(
    rejection(["mail"], { FLOWMQ_TIMEOUT: "10" }),
    'cannot use the variable FLOWMQ_TIMEOUT "10": ' +
      "it needs a unit, such as 10s or 10m",
  );
  assertEquals(
    rejection(["mail", "--whole=maybe"]),
    'cannot use --whole "maybe": expected true or false',
  );
  assertEquals(
    rejection(["mail", "--listen", "localhost"]),
    'cannot use --listen "localhost": "localhost" is not a valid address: the port is missing',
  );
});

Deno.test("parseArguments() parses a cluster list and rejects an inconsistent one", () => {
  assertEquals(parse(["mail", "--cluster", "2=b:2,1=[::1]:1"]).flags.cluster, [
    { id: 1, peerAddress: { hostname: "::1", port: 1 } },
    { id: 2, peerAddress: { hostname: "b", port: 2 } },
  ]);
  for (const wrong of ["1=a:1,1=b:2", "1=a:1,2=a:1", "1=a:0", "0=a:1", "a:1", "1=a:1,"]) {
    rejection(["mail", `--cluster=${wrong}`]);
  }
});

Deno.test("flagName() and variableName() use the conventional spellings", () => {
  assertEquals(flagName("messageBytesMax"), "--message-bytes-max");
  assertEquals(variableName("messageBytesMax"), "FLOWMQ_MESSAGE_BYTES_MAX");
  assertEquals(usageLine(table), "flowmq test QUEUE [BODY] [flags]");
});

Deno.test("parseArguments() prefers a flag over the variable of an alternative flag", () => {
  const flags = withVariables({
    name: textFlag({ help }),
    nameFile: textFlag({ help, insteadOf: "name" }),
  });
  const given = (words: string[], variables: Record<string, string>) => {
    const read = parseArguments(
      words,
      { name: "test", positionals: [], flags },
      (name) => variables[name],
    );
    return [read.flags.name, read.flags.nameFile];
  };
  assertEquals(given(["--name=a"], { FLOWMQ_NAME_FILE: "b" }), ["a", undefined]);
  assertEquals(given(["--name-file=b"], { FLOWMQ_NAME: "a" }), [undefined, "b"]);
  assertThrows(
    () => given(["--name=a", "--name-file=b"], {}),
    UsageError,
    "are mutually exclusive",
  );
});
