import { assert, assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import * as fc from "fast-check";
import { Check } from "npm:typebox@1.4.13/schema";
import { QUEUE_SETTINGS } from "../../format/settings.ts";
import { repositoryRoot } from "../../tests/paths.ts";
import { parseText, writeText } from "./document.ts";
import { withUnit } from "./file_values.ts";
import { readDefinitions, type SecretSource } from "./read_file.ts";

const TOKEN = "fmq_0123456789abcdefghijklmnop";

function secretOf({ env }: SecretSource): string {
  if (env === "MISSING") throw new Error("the variable MISSING is not set");
  return env === "SHORT" ? "hunter2" : TOKEN;
}

/** The errors of a file, as `LINE: MESSAGE`. */
function errorsOf(text: string): string {
  const { value, problems, locate } = parseText(text);
  const all = problems.length > 0
    ? problems
    : readDefinitions(value, secretOf).problems.map(locate);
  return all.map(({ line, message }) => `${line}: ${message}`).join("\n");
}

Deno.test("a stored file with orderedDebounce opens", () => {
  const policy = "policies:\n- name: p\n  pattern: a*\n  defaults: { orderedDebounce: true }";
  assertEquals(errorsOf(`${policy}\nqueues:\n- name: a\n  orderedDebounce: true`), "");
});

const user = (token: string) => `users:\n- name: a\n  allow: []\n  tokens:\n  - ${token}`;

/** Files that the JSON Schema rejects too. */
const MALFORMED: Readonly<Record<string, RegExp>> = {
  "queues:\n- name: a\n  lease: 5s":
    /^3: Unknown key "lease" in queues\[0\]: did you mean "leaseMs"/,
  "queues:\n- name: a\n  max-messages: 5": /^3: .*did you mean "maxMessages"/,
  "queues: []\nqeues: []": /^2: Unknown key "qeues" in the file: did you mean "queues"/,
  "queues:\n- name: a\n  __proto__: {}": /^3: The key "__proto__" is reserved/,
  "queues:\n- name: a\n- order: key": /^3: queues\[1\] lacks the key "name"/,
  "queues:\n- name: a\n\n  order: lifo": /^4: queues\[0\].order must be fifo or key/,
  "queues:\n- name: a\n  partitions: 0": /^3: .* must be at least 1: current value is 0/,
  "queues:\n- name: 7": /^2: queues\[0\].name must be a string: put the value in quotes/,
  "topics: []\nqueues:": /^2: queues must be a list, but is empty/,
  '{\n\t"queues": [\n\t\t{ "name": "a", "fairKeys": "yes" }\n\t]\n}': /^3: .*true or false/,
  "policies:\n- {name: p, pattern: a, limits: {order: key}}": /^2: Unknown key "order"/,
  [user("secret: hunter2")]: /^5: users\[0\].tokens\[0\].secret must name one source/,
};

const INVALID: Readonly<Record<string, RegExp>> = {
  "": /^1: The file declares nothing/,
  "queues:\n- name: a\n order: key": /^3: Invalid YAML or JSON/,
  '{ "queues": [\n{ "name": "a" }': /^2: Invalid YAML or JSON/,
  "queues:\n- name: a\n  ttlMs: 60.000": /^3: 60.000 is read as 60/,
  "queues:\n- name: orders\u00a0\n": /^2: .*invisible character \(U\+00A0\)/,
  "queues:\n- name: orders\u200b\n": /^2: .*invisible character \(U\+200B\)/,
  'queues:\n- name: a\n  ttlMs: "60000"': /^3: .*remove the quotes, or write 60000ms$/,
  "queues:\n- name: a\n  ttlMs: 3.600s": /^3: .*write 3600 for thousands, or 3.6000 for a/,
  "queues:\n- name: a\n  maxBytes: 1.000MB": /^3: .*the point is ambiguous/,
  "# Queues\rqueues:\r- name: a\r  order: lifo\r": /^4: .*must be fifo or key/,
  "queues:\n- name: a\n  maxReady: 5.000": /^3: 5.000 is read as 5/,
  "queues:\n- name:\u00a0a\n  order: key": /^2: The line has a no-break space/,
  "queues:\n- name: a\n  order:\u00a0key\n  ttlMs: 5": /^3: The line has a no-break space/,
  "queues:\u00a0\n- name: a": /^1: The line has a no-break space/,
  "queues:\n- name:\u00a0a": /^2: The line has a no-break space/,
  "queues:\n- name\u00a0: a": /^2: The line has a no-break space/,
  "queues:\n- name: a\n\u00a0\u00a0order: key": /^3: The line has a no-break space/,
  '{\n// the queues\n"queues": []\n}': /^2: JSON has no \/\/ comments/,
  '[[queues]]\nname = "a"': /^1: The file looks like TOML/,
  "x-common: &c { leaseMs: 5 parsecs }\nqueues: [{ name: a, <<: *c }]": /^2: .*time unit/,
  "queues: []\n---\ntopics: []": /^2: The file has several YAML documents/,
  "policies:\n- name: p\n  pattern: *shop": /^3: Unknown YAML alias/,
  "queues:\n- name: a\n  name: b": /^3: Duplicate key "name".*line 2/,
  "queues:\n- name: a\n- name: b\n- name: a": /^4: Duplicate queue name.*line 2/,
  "queues:\n- name: a\n  leaseMs: 5 parsecs": /^3: .*cannot be "5 parsecs": .*time unit/,
  "queues:\n- name: a\n  leaseMs: 2d": /^3: .*at most 1d: current value is 2d/,
  "queues:\n- name: a\n  maxBytes: 1G": /^3: .*use 1GiB/,
  "schedules:\n- queue: a\n  id: b": /^2: A schedule needs exactly one of cron and everyMs/,
  [user("secret: {env: MISSING}")]: /^5: the variable MISSING is not set/,
  [user("secret: {env: SHORT}")]: /^5: A token must be at least 20/,
  [user("hash: hunter2")]: /^5: hash must be 64/,
  [user(`{hash: ${"a".repeat(64)}, secret: {env: SET}}`)]: /^5: The secret does not match/,
  [user("{secret: {env: SET}, expiresAt: soon}")]: /^5: expiresAt must be a time/,
};

Deno.test("every error in a file names its line, and quotes no secret", () => {
  for (const [text, expected] of Object.entries({ ...MALFORMED, ...INVALID })) {
    assertMatch(errorsOf(text), expected);
    assertNotMatch(errorsOf(text), /hunter2|fmq_|\n/);
  }
});

Deno.test("a number with three decimals, and a quoted no-break space, are accepted", () => {
  const texts = [
    "queues:\n- name: a\n  backoffFactor: 2.000\n  ratePerSecond: 5.000\n  keyRatePerSecond: 1.000",
    '{ "queues": [{ "name": "a", "backoffFactor": 2.000, "ratePerSecond": 5.000 }] }',
    'queues:\n- name: "a\u00a0"\n  tags: { note: a:\u00a0b }',
  ];
  for (const text of texts) assertEquals(errorsOf(text), "");
});

Deno.test("the published schema accepts the manual's example, and rejects malformed files", () => {
  const read = (path: string) => Deno.readTextFileSync(repositoryRoot + path);
  const schema = JSON.parse(read("docs/reference/definitions.schema.json"));
  const example = /```yaml\n(.*?)```/s.exec(read("docs/operations/definitions.md"))![1]!;
  assertEquals(errorsOf(example), "");
  assert(Check(schema, parseText(example).value));
  for (const text of Object.keys(MALFORMED)) assert(!Check(schema, parseText(text).value), text);
  const defaults = Object.entries(QUEUE_SETTINGS).map(([name, one]) => [name, one.default]);
  assert(Check(schema, { queues: [{ name: "a", ...Object.fromEntries(defaults) }] }));
});

Deno.test("durations, sizes and rates have units, and anchors share settings", () => {
  const { value } = parseText(
    "queues:\n- &a {name: a, leaseMs: 1m30s, maxBytes: 2KiB, ratePerSecond: 30/m}\n" +
      "- {<<: *a, name: b, leaseMs: 500}",
  );
  assertEquals(readDefinitions(value, secretOf).definitions.queues!.map((one) => one.settings), [
    { leaseMs: 90_000, maxBytes: 2_048, ratePerSecond: 0.5 },
    { leaseMs: 500, maxBytes: 2_048, ratePerSecond: 0.5 },
  ]);
  assertEquals([0.5, Math.PI, 3].map((one) => withUnit("ratePerSecond", one)), [
    "30/m",
    Math.PI,
    3,
  ]);
});

Deno.test("a truncated file is never complete", () => {
  for (const format of ["yaml", "json"] as const) {
    const text = writeText({ queues: [{ name: "a" }, { name: "b" }], topics: [] }, format)
      .trimEnd();
    for (let length = 0; length <= text.length; length++) {
      const { isComplete, problems } = parseText(text.slice(0, length));
      assertEquals(isComplete && problems.length === 0, length === text.length);
    }
  }
});

Deno.test("any text survives being written and read", async () => {
  const awkward = fc.constantFrom(
    "<<",
    "no",
    "~",
    "1e3",
    "...",
    "a\n...\nb",
    " a",
    "*",
    "\ufeff",
    "\0\x7f\x85",
    "\u2028é😀",
    "\r\n\t",
  );
  const text = fc.oneof(awkward, fc.string());
  const allowedKey = text.filter((key) => key !== "__proto__");
  await fc.assert(
    fc.property(allowedKey, text, fc.constantFrom("yaml", "json"), (key, value, format) => {
      const content = { queues: [{ name: value, tags: { [key]: value } }] };
      assertEquals(parseText(writeText(content, format)).value, content);
    }),
    { numRuns: 200 },
  );
});

Deno.test("an export quotes the values that are rejected without quotes", () => {
  const value = { queues: [{ name: "a${b}", tags: { "“c”": "“d”" } }] };
  assertEquals(parseText(writeText(value, "yaml")).value, value);
});
