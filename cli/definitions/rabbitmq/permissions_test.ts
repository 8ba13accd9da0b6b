import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { VirtualHost } from "../../../server/ports/amqp/common/virtual_host.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { AccessTable, userProblem } from "../../../server/queue/tables/access.ts";
import { type Verb, VERBS } from "../../../format/rules/permissions.ts";
import { anyName, anyRegex } from "./_testing.ts";
import { convertRabbitMq } from "./mod.ts";

const VHOSTS = ["/", "a", "a/eu", "b"];

const access = fc.oneof({ arbitrary: anyRegex, weight: 4 }, fc.constant(""), fc.constant(".*"));

const anyCase = fc.record({
  vhost: fc.constantFrom(...VHOSTS),
  expressions: fc.oneof(
    fc.tuple(access, access, access),
    access.map((same) => [same, same, same] as const),
  ),
  restricted: fc.option(fc.record({ exchange: anyName, write: access, read: access }), { freq: 2 }),
  existing: fc.uniqueArray(anyName, { maxLength: 3 }),
  later: fc.array(anyName, { minLength: 3, maxLength: 3 }),
});

Deno.test("a user can do nothing that RabbitMQ forbids, and every loss is listed", async () => {
  const seen = { allowed: 0, exact: 0 };
  await fc.assert(
    fc.property(anyCase, ({ vhost, expressions, restricted, existing, later }) => {
      const [configure, write, read] = expressions;
      const { definitions, problems, unmapped } = convertRabbitMq({
        vhosts: VHOSTS.map((name) => ({ name })),
        users: [{ name: "app" }],
        permissions: [{ user: "app", vhost, configure, write, read }],
        topic_permissions: restricted ? [{ user: "app", vhost, ...restricted }] : [],
        queues: existing.map((name) => ({ vhost, name })),
        exchanges: existing.map((name) => ({ vhost, name, type: "topic" })),
      });
      assertEquals(problems, []);
      const user = { name: "app", allow: definitions.users![0]!.allow, tokens: [] };
      assertEquals(userProblem(user, FEATURE_LEVEL), undefined);
      const table = new AccessTable();
      table.put(user);
      const hasLosses = unmapped.some(({ message }) => /can no longer|gets only/.test(message));
      const names = [...existing, ...later];

      for (const host of VHOSTS.map((name) => new VirtualHost(name))) {
        assertEquals(table.allows("app", "login", `amqp:${host.name}`), host.name === vhost);
        // RabbitMQ's rules: `rabbit_channel.erl`. A topic permission must allow every key.
        const test = (source: string) => (name: string) =>
          host.name === vhost && new RegExp(source || "^$").test(name);
        const [c, w, r] = [test(configure), test(write), test(read)];
        const anyKey = (exchange: string, kind: "write" | "read") =>
          restricted?.exchange !== exchange || ["", "z", "ab"].every(test(restricted[kind]));
        // FlowMQ's rules: `server/broker/clients/permissions.ts`.
        const onQueue = (name: string, ...verbs: Verb[]) =>
          verbs.some((verb) => table.allows("app", verb, host.toNative(name)));
        const onTopic = (name: string, ...verbs: Verb[]) =>
          verbs.some((verb) => table.allows("app", verb, `topic:${host.toNative(name)}`));
        // The other names are those of an inner virtual host, or of a topic.
        const own = names.filter((name) =>
          !host.toNative(name).startsWith("topic:") && name !== "amq.default" &&
          !VHOSTS.some((other) =>
            `${other}/`.length > host.prefix.length && host.toNative(name).startsWith(`${other}/`)
          )
        );
        for (const [x, y] of own.flatMap((x) => own.map((y) => [x, y] as const))) {
          const operations: Record<string, [flowMq: boolean, rabbitMq: boolean]> = {
            "consume": [onQueue(x, "consume"), r(x)],
            "declare an exchange passively": [r(x) && onTopic(x, ...VERBS), r(x)],
            "purge": [onQueue(x, "manage"), r(x)],
            "publish by name": [onQueue(x, "publish"), w("amq.default")],
            "publish": [onTopic(x, "publish"), w(x) && anyKey(x, "write")],
            "create or delete a queue": [onQueue(x, "manage"), c(x)],
            "create or delete an exchange": [onTopic(x, "manage"), c(x)],
            "dead-letter": [onQueue(x, "manage") && onTopic(y, "publish"), c(x) && r(x) && w(y)],
            "dead-letter by name": [
              onQueue(x, "manage") && onQueue(y, "publish"),
              c(x) && r(x) && w("amq.default"),
            ],
            "alternate": [
              onTopic(x, "manage") && onTopic(y, "publish", "manage"),
              c(x) && r(x) && w(y),
            ],
            "bind a queue": [
              onTopic(x, "consume") && onQueue(y, "publish", "manage"),
              r(x) && anyKey(x, "read") && w(y),
            ],
            "bind an exchange": [
              onTopic(x, "consume") && onTopic(y, "publish", "manage"),
              r(x) && anyKey(x, "read") && w(y),
            ],
          };
          // The note about local wildcards is on the virtual host.
          const isExact = !hasLosses && !(x + y).includes("/");
          for (const [operation, [flowMq, rabbitMq]] of Object.entries(operations)) {
            if (flowMq) seen.allowed++;
            if (flowMq && isExact) seen.exact++;
            if (flowMq === rabbitMq || rabbitMq && !isExact) continue;
            throw new Error(`${operation} ${x}, ${y} in ${host.name} is ${flowMq}: ${user.allow}`);
          }
        }
      }
    }),
    { numRuns: 500 },
  );
  assert(seen.allowed > 5_000 && seen.exact > 1_000, JSON.stringify(seen));
});
