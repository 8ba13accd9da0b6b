import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { NEW_QUEUE_SETTINGS } from "./rules/new_queue_defaults.ts";
import {
  type GivenSettings,
  isSameSetting,
  levelOfSettings,
  nonDefaultSettings,
  QUEUE_SETTINGS,
  type QueueSettings,
  queueSettings,
  queueSettingsProblem,
  settingsConflict,
  settingsDifferences,
  sharedSettings,
} from "./settings.ts";
import { DEPRECATED_SETTINGS, SETTING_DESCRIPTIONS } from "./setting_descriptions.ts";
import { booleanSetting, integerSetting, oneOf, perSecond } from "./setting_kinds.ts";

Deno.test("queueSettings() fills in valid defaults, and drops unknown fields", () => {
  const defaults = queueSettings();
  assertEquals(queueSettingsProblem(defaults), undefined);
  assertEquals(Object.keys(defaults), Object.keys(QUEUE_SETTINGS));
  const given = { leaseMs: 500, color: "red" };
  assertEquals(queueSettings(given), { ...defaults, leaseMs: 500 });
});

Deno.test("The default of a setting never changes, because snapshots omit it", () => {
  assertEquals(
    Object.values(queueSettings()).join(" "),
    "1 30000 0 reject 10 100 60000 2 20 0 false 0 0 fifo 0 0 false 0 0 0  false  false 0 " +
      "[object Object] 0 0 0 false false false 0 65536 0 0 false -1 -1 false   {routingKey} false false 15 " +
      "[object Object] [object Object] false  ",
  );
  const settings = queueSettings({ leaseMs: 500, fairKeys: true });
  assertEquals(nonDefaultSettings(settings), { leaseMs: 500, fairKeys: true });
  assertEquals(queueSettings(nonDefaultSettings(settings)), settings);
});

Deno.test("orderedDebounce is stored if it is on, although no interface offers it", () => {
  const [on, off] = [true, false].map((orderedDebounce) => ({ leaseMs: 500, orderedDebounce }));
  assertEquals([queueSettingsProblem(on!), queueSettingsProblem(off!)], [undefined, undefined]);
  assertEquals(nonDefaultSettings(queueSettings(on)), on);
  assertEquals(queueSettings(off), queueSettings({ leaseMs: 500 }));
});

Deno.test("queueSettingsProblem() checks the bounds of every field, and rejects unknown names", () => {
  const day = 24 * 60 * 60 * 1_000;
  for (const partitions of [1, 1_024]) {
    assertEquals(queueSettingsProblem({ partitions }), undefined);
  }
  for (const partitions of [0, 1_025, 1.5, NaN, -1]) {
    assertEquals(
      queueSettingsProblem({ partitions }),
      `Setting partitions must be an integer from 1 to 1024: current value is ${partitions}`,
    );
  }
  for (const leaseMs of [100, day]) {
    assertEquals(queueSettingsProblem({ leaseMs }), undefined);
  }
  for (const leaseMs of [99, day + 1, 100.5, Infinity]) {
    assertStringIncludes(queueSettingsProblem({ leaseMs })!, "milliseconds");
  }
  const given = { partitions: 1, color: "red" };
  assertEquals(queueSettingsProblem(given), 'A queue has no setting "color"');
  // A client can send an object that cannot be converted to a string.
  const strange = { leaseMs: { toString: 1 } as unknown as number };
  assertStringIncludes(queueSettingsProblem(strange)!, "current value is an object");
});

Deno.test("settingsDifferences() compares every field", () => {
  const settings = queueSettings({ partitions: 2 });
  assertEquals(settingsDifferences(settings, { ...settings }), []);
  for (const name of Object.keys(QUEUE_SETTINGS)) {
    const other = { ...settings, [name]: "other" };
    assertEquals(settingsDifferences(settings, other).length, 1, name);
  }
  assertEquals(
    settingsDifferences(settings, { ...settings, partitions: 3 }),
    ["partitions is 2, not 3"],
  );
});

Deno.test("levelOfSettings() returns the feature level that settings require", () => {
  assertEquals(levelOfSettings(queueSettings()), 0);
  assertEquals(levelOfSettings({ keyRatePerSecond: 5, leaseMs: 500 }), 0);
  assertEquals(levelOfSettings({ keyRatePerSecond: 0.5 }), 2);
  assertEquals(levelOfSettings({ feeds: [] }), 0);
  assertEquals(levelOfSettings({ feeds: [{ queue: "mails" }] }), 2);
});

Deno.test("List settings are compared by value", () => {
  const feeds = () => [{ queue: "mails", key: "eu-*" }];
  assert(isSameSetting<"feeds">(feeds(), feeds()));
  assert(!isSameSetting<"feeds">(feeds(), [{ queue: "mails" }]));
  assertEquals(nonDefaultSettings(queueSettings({ feeds: feeds() })), { feeds: feeds() });
});

Deno.test("Tags are equal in any order, and are stored in a canonical one", () => {
  const tags = { size: "xl", color: "red", "10": "a", "9": "b" };
  const others = { "9": "b", "10": "a", color: "red", size: "xl" };
  assertEquals(
    JSON.stringify(queueSettings({ tags })),
    JSON.stringify(queueSettings({ tags: others })),
  );
  assertEquals(
    settingsConflict(
      { name: "q", settings: queueSettings({ tags }) },
      queueSettings({ tags: others }),
    ),
    undefined,
  );
  assertEquals(levelOfSettings({ tags }), 2);
  assertEquals(levelOfSettings({ tags: {} }), 0);
});

Deno.test("changeTags updates individual tags, and is not stored as a setting", () => {
  const settings = queueSettings({ tags: { size: "xl", color: "red" } });
  const changed = { ...settings, changeTags: { size: null, team: "mail" } };
  const tags = { color: "red", team: "mail" };
  assertEquals(queueSettings(changed), { ...settings, tags });
  assertEquals(sharedSettings(changed), { ...settings, tags });
  assertEquals(queueSettingsProblem(changed), undefined);
  assertEquals(levelOfSettings({ changeTags: { size: null } }), 2);
  assertEquals(levelOfSettings({ changeTags: {}, resultTtlMs: 1 }), 3);
  const queue = { name: "q", settings };
  assertStringIncludes(settingsConflict(queue, changed)!, "tags is");
  assertEquals(settingsConflict(queue, { ...settings, changeTags: { size: "xl" } }), undefined);
  const problemOf = (changeTags: unknown) => queueSettingsProblem({ changeTags } as GivenSettings);
  assertEquals(problemOf({ size: 5 }), 'The value of tag "size" must be a string');
  assertStringIncludes(problemOf([])!, "with string or null values");
});

Deno.test("Tags are name-value strings, with capacity for all attributes of an SQS queue", () => {
  const texts = Array.from({ length: 50 }, (_, i) => [`${i}`.padStart(128, "n"), "v".repeat(256)]);
  const tags = { ...Object.fromEntries(texts), "sqs:Policy": "p".repeat(8_192) };
  assertEquals(queueSettingsProblem({ tags }), undefined);
  const problemOf = (tags: unknown) => queueSettingsProblem({ tags } as Partial<QueueSettings>);
  for (const bad of [[], "a=b", null, 5]) {
    assertStringIncludes(problemOf(bad)!, "must be an object with string values");
  }
  assertEquals(problemOf({ size: 5 }), 'The value of tag "size" must be a string');
  assertEquals(
    problemOf({ "": "a" }),
    "A tag name must be 1 to 256 characters: current length is 0",
  );
  assertStringIncludes(
    problemOf({ a: "b".repeat(32_768) })!,
    "at most 32768 characters: current length is 32769",
  );
});

Deno.test("Settings are integers, enums or booleans", () => {
  const size = integerSetting({ default: 0, min: 0, max: 9 });
  const word = oneOf("fifo", "key");
  const rate = perSecond(10);
  const cases = [
    [size, [0, 9], 10, "an integer from 0 to 9: current value is 10"],
    [size, [], "3", 'an integer from 0 to 9: current value is "3"'],
    [word, ["key"], "lifo", 'fifo or key: current value is "lifo"'],
    [booleanSetting(), [true], 0, "true or false: current value is 0"],
    [
      rate,
      [0, 1 / 86_400, 0.5, 10],
      0.000001,
      "0, or from one per day to 10 per second: current value is 0.000001",
    ],
  ] as const;
  for (const [setting, valid, invalid, message] of cases) {
    for (const value of valid) assertEquals(setting.problem(value, "x"), undefined);
    assertEquals(setting.problem(invalid, "x"), `Setting x must be ${message}`);
  }
});

Deno.test("a fan-out target given as a plain name is rejected with the expected form", () => {
  assertStringIncludes(queueSettingsProblem({ feeds: ["a"] as never })!, '{ queue: "a" }');
});

Deno.test("the JSDoc of QueueSettings has the description and the default of each setting", () => {
  const path = new URL("./settings.ts", import.meta.url);
  const source = Deno.readTextFileSync(path);
  const fields = /(?<=export interface QueueSettings \{\n).*?(?=^\})/ms;
  const documented = [...source.match(fields)![0].matchAll(/^ {2}readonly (\w+): .*\n/gm)]
    .map(([field, key]) => {
      const name = key as keyof typeof QUEUE_SETTINGS;
      const text = `${SETTING_DESCRIPTIONS[name]} @default\0{${
        JSON.stringify(NEW_QUEUE_SETTINGS[name])
      }}`;
      const lines = text.match(/\S.{0,94}(?= |$)/g)!.map((line) => line.replace("\0", " "));
      if (name in DEPRECATED_SETTINGS) lines.push(`@deprecated ${DEPRECATED_SETTINGS[name]}`);
      return lines.length === 1 && lines[0]!.length <= 91
        ? `  /** ${lines[0]} */\n${field}`
        : `  /**\n${lines.map((line) => `   * ${line}\n`).join("")}   */\n${field}`;
    }).join("");
  if (Deno.args.includes("--update")) {
    return Deno.writeTextFileSync(path, source.replace(fields, () => documented));
  }
  assertEquals(
    source.match(fields)![0],
    documented,
    "deno test -A format/settings_test.ts -- --update",
  );
});
