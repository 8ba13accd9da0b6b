import { assert, assertEquals, assertMatch } from "@std/assert";
import * as fc from "fast-check";
import { queueSettings } from "../../../format/settings.ts";
import { Policies } from "../../../server/queue/policies/policies.ts";
import { anyName, anyRegex } from "./_testing.ts";
import { convertRabbitMq } from "./mod.ts";

interface Given {
  readonly pattern: string;
  readonly definition: Readonly<Record<string, unknown>>;
}

/** Imports policies, the last with the highest priority. Returns the settings of later queues. */
function imported(vhost: string, given: readonly Given[], operator: readonly Given[] = []) {
  const { definitions, unmapped } = convertRabbitMq({
    vhosts: [{ name: vhost }, { name: "a" }].slice(0, vhost === "a" ? 1 : 2),
    policies: given.map((one, priority) => ({ ...one, vhost, name: `p ${priority}`, priority })),
    parameters: operator.map((value) => ({
      vhost,
      component: "operator_policy",
      name: "o",
      value,
    })),
  });
  const policies = new Policies(() => []);
  for (const policy of definitions.policies!) assertEquals(policies.set(policy).kind, "policy");
  const notes = unmapped.filter(({ path }) => path![0] !== "vhosts").map(({ message }) => message);
  return { settingsOf: (name: string) => policies.completed(name, queueSettings()), notes };
}

const anyPolicy: fc.Arbitrary<Given> = fc.record({
  pattern: anyRegex,
  definition: fc.record(
    { "message-ttl": fc.integer({ min: 1, max: 1_000 }), "max-length": fc.nat(1_000) },
    { requiredKeys: [] },
  ),
});

Deno.test("a later queue gets the values of RabbitMQ's policies, or a listed lack of them", async () => {
  let exact = 0;
  await fc.assert(
    fc.property(
      fc.constantFrom("/", "a"),
      fc.array(anyPolicy, { maxLength: 3 }),
      fc.array(anyPolicy, { maxLength: 1 }),
      fc.array(anyName, { minLength: 8 }),
      (vhost, given, operator, names) => {
        const { settingsOf, notes } = imported(vhost, given, operator);
        for (
          const name of names.flatMap((name) => [name, `${name}.dead`]).filter((name) =>
            !/\/|^topic:/.test(name)
          )
        ) {
          const winners = [given, operator].map((policies) =>
            policies.findLast(({ pattern }) => new RegExp(pattern).test(name))?.definition ?? {}
          );
          const lowest = (key: string): number =>
            Math.min(...winners.map((definition) => Number(definition[key] ?? Infinity)));
          const { ttlMs, maxReady } = settingsOf(vhost === "/" ? name : `a/${name}`);
          const actual = [ttlMs || Infinity, maxReady < 0 ? Infinity : maxReady] as const;
          const expected = [lowest("message-ttl"), lowest("max-length")] as const;
          assert(actual[0] >= expected[0] && actual[1] >= expected[1], `${name} loses messages`);
          if (notes.length === 0) assertEquals(actual, expected, name);
          if (notes.length === 0 && ttlMs > 0) exact++;
          assertEquals(settingsOf(vhost === "/" ? `a/${name}` : name), queueSettings());
        }
      },
    ),
    { numRuns: 500 },
  );
  assert(exact > 50, `${exact}`);
});

Deno.test("a policy for one name does not expire the messages of NAME.dead", () => {
  const short = { pattern: "^tmp$", definition: { "message-ttl": 1_000 } };
  const wide = { pattern: ".*", definition: { "message-ttl": 9_000 } };
  for (const [given, ttlMs] of [[[short], 0], [[wide, short], 9_000]] as const) {
    const { settingsOf, notes } = imported("a", given);
    assertEquals(
      [settingsOf("a/tmp").ttlMs, settingsOf("a/tmp.dead").ttlMs, notes],
      [1_000, ttlMs, []],
    );
  }
});

Deno.test("a policy with a dead-letter exchange gives later queues no TTL, nor does a wider one", () => {
  const { settingsOf, notes } = imported("a", [
    { pattern: ".*", definition: { "message-ttl": 9_000 } },
    { pattern: "^delay", definition: { "message-ttl": 300, "dead-letter-exchange": "work" } },
  ]);
  assertEquals([settingsOf("a/jobs").ttlMs, settingsOf("a/delay.1").ttlMs], [9_000, 0]);
  assertMatch(notes.join("\n"), /^Policy "p 1" .* cannot set a dead-letter exchange[^\n]*$/);
});

Deno.test("a policy that cannot be translated also holds back those that it affects", () => {
  const capped = imported(
    "a",
    [{ pattern: "^(?!amq)", definition: { "dead-letter-exchange": "dlx" } }],
    [{ pattern: ".*", definition: { "max-length": 5 } }],
  );
  assertEquals([capped.settingsOf("a/jobs").maxReady, capped.notes.length], [-1, 2]);
  const { settingsOf, notes } = imported("a", [
    { pattern: ".*", definition: { "message-ttl": 9_000 } },
    { pattern: "^jobs", definition: { "ha-mode": "all" } },
  ]);
  assertEquals(settingsOf("a/jobs").ttlMs, 0);
  assertMatch(notes.join(), /^Policy "p 0" .* "p 1" depends on the queue type/);
});

Deno.test("a policy reaches no nested virtual host, even one that is not in the file", () => {
  const { settingsOf, notes } = imported("a", [
    { pattern: ".*", definition: { "message-ttl": 5 } },
    { pattern: "^eu/", definition: { "message-ttl": 7 } },
  ]);
  assertEquals(["a/jobs", "a/eu/jobs"].map((name) => settingsOf(name).ttlMs), [5, 0]);
  assertEquals(notes.length, 1);
  assertMatch(notes[0]!, /"p 1" .* may belong to another virtual host/);
});

Deno.test("a policy with a dead-letter routing key is listed, and lets no later queue expire", () => {
  const definition = { "message-ttl": 5, "dead-letter-routing-key": "jobs" };
  const { settingsOf, notes } = imported("a", [{ pattern: "^wait", definition }]);
  assertEquals(settingsOf("a/wait").ttlMs, 0);
  assertMatch(notes.join(), /cannot set a dead-letter routing key/);
});
