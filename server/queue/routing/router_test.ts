import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { naiveMatch } from "../_model/routing_model.ts";
import { type Route, Router } from "./router.ts";
import { routeThrough, type TopicNode } from "./topic_graph.ts";

function routerOf(routes: readonly Route[]): Router {
  const router = new Router();
  for (const route of routes) router.add(route);
  return router;
}

const dotted = (...words: string[]) =>
  fc.array(fc.constantFrom(...words), { maxLength: 4 }).map((list) => list.join("."));
const headersOf = <T>(...values: T[]) =>
  fc.dictionary(fc.constantFrom("x", "y", "constructor"), fc.constantFrom(...values));
const anyKey = dotted("a", "b", "", "#", "*");
const anyRoute: fc.Arbitrary<Route> = fc.tuple(
  fc.record({ target: fc.constantFrom("p", "q", "r", "s", "t") }),
  fc.oneof(fc.constant({}), fc.record({ routingKey: anyKey }), fc.record({ pattern: anyKey })),
  fc.oneof(
    fc.constant({}),
    fc.record({ headers: headersOf("1", "2", null), match: fc.constantFrom("all", "any") }),
    fc.record({ keyGlob: fc.constantFrom("*", "k*"), headerGlobs: headersOf("1", "*") }),
  ),
).map(([target, key, filter]) => ({ ...target, ...key, ...filter }));
const anyLabels = fc.record(
  { routingKey: anyKey, headers: headersOf("1", "2"), key: fc.constantFrom("k1", "j") },
  { requiredKeys: [] },
);

Deno.test("the router agrees with a naive matcher, whatever the order of changes", async () => {
  const changes = fc.array(fc.tuple(anyRoute, fc.boolean()), { maxLength: 30, size: "max" });
  await fc.assert(
    fc.property(changes, fc.array(anyLabels, { minLength: 5 }), (changes, messages) => {
      const router = routerOf(changes.map(([route]) => route));
      // Fill the caches, so that a stale one shows.
      for (const labels of messages) router.match(labels);
      for (const [route, isKept] of changes) if (!isKept) assert(router.delete({ ...route }));
      const kept = changes.filter(([, isKept]) => isKept).map(([route]) => route);
      const rebuilt = routerOf(kept.toReversed());
      for (const labels of messages) {
        assertEquals(router.match(labels), naiveMatch(kept, labels));
        assertEquals(rebuilt.match(labels), router.match(labels));
      }
      assertEquals(router.size, kept.length);
      assertEquals(router.readsHeaders, kept.some((one) => one.headers ?? one.headerGlobs));
      assertEquals(router.delete({ target: "other" }), false);
    }),
    { seed: 49, numRuns: 300 },
  );
});

Deno.test("patterns treat empty keys and empty words as RabbitMQ does", () => {
  const patterns = ["", "#", "*", "*.*", "a.#", "a.*", "a.*.b", "#.#"];
  const router = routerOf(patterns.map((pattern) => ({ target: `<${pattern}>`, pattern })));
  const matching = (routingKey: string) => router.match({ routingKey }).join(" ");
  assertEquals(matching(""), "<#.#> <#> <>");
  assertEquals(matching("."), "<#.#> <#> <*.*>");
  assertEquals(matching("a"), "<#.#> <#> <*> <a.#>");
  assertEquals(matching("a."), "<#.#> <#> <*.*> <a.#> <a.*>");
  assertEquals(matching("a..b"), "<#.#> <#> <a.#> <a.*.b>");
});

Deno.test("a pattern with many # does not backtrack", () => {
  const router = routerOf([{ target: "q", pattern: "#.a.".repeat(60) + "b" }]);
  assertEquals(router.match({ routingKey: "a.".repeat(120) + "c" }), []);
  assertEquals(router.match({ routingKey: "a.".repeat(120) + "b" }), ["q"]);
});

Deno.test("header filters that do not match are not evaluated", () => {
  const router = routerOf(Array.from({ length: 1_000 }, (_, at) => ({
    target: `q${at}`,
    headers: { type: "order", tenant: `${at}` },
  })));
  let reads = 0;
  const headers = new Proxy(
    { type: "order", tenant: "7" },
    { get: (own, name) => (reads++, Reflect.get(own, name)) },
  );
  assertEquals(router.match({ headers }), ["q7"]);
  assert(reads < 10, `${reads} reads`);
});

Deno.test("a walk visits each topic once, and uses a fallback only without a match", () => {
  const topics: Record<string, TopicNode> = {
    A: {
      router: routerOf([
        { target: "B", pattern: "b.#" },
        { target: "q", routingKey: "b.q" },
        { target: "D", routingKey: "d" },
      ]),
      fallback: "C",
    },
    B: { router: routerOf([{ target: "A" }, { target: "q" }, { target: "r" }]) },
    C: { router: routerOf([{ target: "A", routingKey: "loop" }]), fallback: "rest" },
    D: { router: routerOf([]), fallback: "deleted" },
  };
  const graph = {
    topicNode: (name: string) => topics[name],
    isQueue: (name: string) => name !== "deleted",
  };
  const route = (routingKey: string) => routeThrough(graph, "A", { routingKey });
  assertEquals(route("b.q"), ["q", "r"]);
  assertEquals(route("other"), ["rest"]);
  assertEquals(route("loop"), []);
  assertEquals(route("d"), []);
});
