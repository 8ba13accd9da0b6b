import { assertEquals, assertThrows } from "@std/assert";
import { formatAddress, parseAddress } from "./address.ts";

Deno.test("parseAddress() reads names, IPv4 and bracketed IPv6 addresses", () => {
  assertEquals(parseAddress("127.0.0.1:7400"), { hostname: "127.0.0.1", port: 7400 });
  assertEquals(parseAddress("queue.example:0"), { hostname: "queue.example", port: 0 });
  assertEquals(parseAddress("[::1]:7400"), { hostname: "::1", port: 7400 });
});

Deno.test("parseAddress() includes the invalid value in its error", () => {
  for (const text of ["", "7400", "host", "host:", ":7400", "::1:7400", "host:65536", "a b:1"]) {
    assertThrows(() => parseAddress(text), SyntaxError, `"${text}"`);
  }
});

Deno.test("parseAddress() explains why an address is invalid", () => {
  for (
    const [text, why] of [
      ["localhost", "the port is missing"],
      ["7500", "the host is missing, as in 127.0.0.1:7500"],
      ["::1:7400", "an IPv6 host must be in brackets"],
      ["a:70000", "the port exceeds 65535"],
      ["http://a:1", "expected HOST:PORT"],
      [":7400", "the host is missing"],
      ["a:b", "expected HOST:PORT"],
      ["", "expected HOST:PORT"],
    ] as const
  ) {
    assertThrows(() => parseAddress(text), SyntaxError, why);
  }
});

Deno.test("formatAddress() round-trips with parseAddress()", () => {
  for (const text of ["127.0.0.1:7400", "10.0.0.1:0", "[::1]:7400", "queue.example.org:65535"]) {
    assertEquals(formatAddress(parseAddress(text)), text);
  }
});
