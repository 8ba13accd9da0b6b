import { assertEquals } from "@std/assert";
import { decodePathSegment, encodePathSegment } from "./path_segment.ts";

Deno.test("every name round-trips through a URL", () => {
  const names = ["orders", "a/b c%", "é", ".", "..", "...", ".a", "%2E", "%2e.", "%252E%2e", "%25"];
  for (const name of names) {
    const { pathname } = new URL(
      `/v1/queues/${encodePathSegment(name)}/messages`,
      "http://127.0.0.1",
    );
    assertEquals(decodePathSegment(pathname.split("/")[3]!), name);
  }
  // Clients that do not normalize paths may send plain dots.
  assertEquals(["..", "%2e%2E"].map(decodePathSegment), ["..", ".."]);
});
