/**
 * The first file of each process of `own_tests.ts`. It catches the expected failures, and checks
 * which versions run. It has no top-level await, which would let the test files load before it.
 *
 * @module
 */

import { assert, assertEquals, assertInstanceOf, assertNotInstanceOf } from "@std/assert";
import { stripVTControlCharacters } from "node:util";
import { version } from "../../format/release/version.ts";
import { Client } from "../../client/client.ts";
import type * as HttpPort from "../cluster/http_port.ts";
import { ADDED_PATHS, EXPECTED_DIFFERENCES, noticeOf } from "./expected_differences.ts";

type TestBody = Deno.TestDefinition["fn"];

/**
 * This test fails a tenth of its runs against its own node: once one shard has reclaimed its space,
 * the disk is no longer tight, and the others keep theirs. Only it gets more attempts.
 */
const RACY_TEST =
  "deleted results in the active segments of idle shards are reclaimed on every node";

/** The rejections that no test has handled yet. */
const unhandled = new Map<Promise<unknown>, unknown>();

function catchingExpected(name: string, body: TestBody): TestBody {
  return async (context) => {
    const earlier = new Set(unhandled.keys());
    try {
      await body({ ...context, step: withExpectations(context.step) });
    } catch (error) {
      const text = stripVTControlCharacters(Deno.inspect(error));
      const expected = EXPECTED_DIFFERENCES.find(({ test, error }) =>
        test === name && error.test(text)
      );
      if (expected !== undefined) return console.log(noticeOf(expected));
      // A failed attempt may end before it awaits its promises.
      for (const promise of unhandled.keys()) if (!earlier.has(promise)) unhandled.delete(promise);
      throw error;
    }
  };
}

/**
 * Wraps `Deno.test` or `step`, which take a name, options and a function, each of them optional.
 */
function withExpectations<T extends (definition: Deno.TestDefinition) => unknown>(register: T): T {
  return new Proxy(register, {
    apply(target, _self, args): unknown {
      const parts = args.map((arg) =>
        typeof arg === "string" ? { name: arg } : typeof arg === "function" ? { fn: arg } : arg
      );
      const { fn, name = fn.name, ...options } = Object.assign({}, ...parts);
      if (name === RACY_TEST) options.retry = 3;
      return target({ ...options, name, fn: catchingExpected(name, fn) });
    },
  });
}

Object.defineProperty(Deno, "test", { value: withExpectations(Deno.test) });

function hideAddedPaths({ prototype }: typeof HttpPort.HttpNode): void {
  const { json } = prototype;
  prototype.json = async function (...args) {
    const body = await json.apply(this, args);
    if (args[0] !== "GET /openapi.json") return body;
    for (const path of ADDED_PATHS) delete (body["paths"] as Record<string, unknown>)[path];
    return body;
  };
}

Deno.test("the release's fixtures connect the released client to the current node", async () => {
  const { latestRelease: { root, version: released } } = await import("./released_version.ts");
  assert(version !== released, `Version ${version} is released. Raise the version.`);
  const { HttpNode }: typeof HttpPort = await import(`file://${root}tests/cluster/http_port.ts`);
  hideAddedPaths(HttpNode);
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  assertEquals((await client.cluster.nodeStatus()).version, version);
  const document = await (await node.ask("GET /openapi.json")).json();
  assertEquals(document.info?.version, version, Deno.inspect(node.errors));
  assertInstanceOf(client, (await import(`file://${root}client/client.ts`)).Client);
  assertNotInstanceOf(client, Client);
});

// A rejection that its test awaits later must fail only that attempt, not the whole process.
addEventListener("unhandledrejection", (event) => {
  event.preventDefault();
  unhandled.set(event.promise, event.reason);
});
addEventListener("rejectionhandled", ({ promise }) => void unhandled.delete(promise));
addEventListener("unload", () => {
  if (unhandled.size > 0) throw new AggregateError(unhandled.values(), "Unhandled rejections");
});
