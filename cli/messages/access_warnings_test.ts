import { assertEquals, assertMatch } from "@std/assert";
import { adminLockoutWarning, patternWarnings } from "./access_warnings.ts";

Deno.test("wildcard syntax of other products causes a warning with the FlowMQ equivalent", () => {
  const meant = (queues: string) =>
    patternWarnings([`publish=${queues}`]).map((note) =>
      /did you mean publish=(\S+)\?$/.exec(note)?.[1]
    );
  const others = {
    "^orders$": "orders",
    "^orders\\.": "orders.*",
    "\\.new$": "*.new",
    "^orders\\..*$": "orders.*",
    "orders.>": "orders.*",
    "orders.#": "orders.*",
    "orders/+/new": "orders/*/new",
    ">": "*",
  };
  for (const [written, wanted] of Object.entries(others)) assertEquals(meant(written), [wanted]);
  for (const usual of ["orders", "orders.*", "*", "c#", "a>b", "price=$5", "1+1"]) {
    assertEquals(meant(usual), [], usual);
  }
  assertEquals(patternWarnings(["admin", "monitor"]), []);
});

Deno.test("permissions with separators other than commas cause a warning", () => {
  for (const between of [" ", "; ", "|"]) {
    const [note] = patternWarnings([`publish=orders${between}consume=orders`]);
    assertMatch(note!, /: did you mean publish=orders,consume=orders\?$/);
  }
  assertMatch(patternWarnings(['publish= "orders"'])[0]!, /: did you mean publish=orders\?/);
  assertEquals(patternWarnings(["publish=we consume all"]), []);
});

Deno.test("the lack of a permanent admin causes a warning", () => {
  const user = (allow: string, endsAtMs?: number) => ({
    name: "ann",
    allow: [allow],
    tokens: [{ hash: "", createdAtMs: 0, ...(endsAtMs === undefined ? {} : { endsAtMs }) }],
  });
  assertEquals(adminLockoutWarning([user("admin"), user("admin", 1)]), undefined);
  assertMatch(
    adminLockoutWarning([user("publish"), user("admin", 86_400_000)])!,
    /after 1970-01-02 .* can no longer be managed/,
  );
});
