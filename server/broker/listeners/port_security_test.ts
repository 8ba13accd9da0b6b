import { assertEquals } from "@std/assert";
import { type NodePort, type Protection, unsecuredPorts } from "./port_security.ts";

const SECURED: Protection = {
  insecure: false,
  hasTls: true,
  hasClientCredential: true,
  hasPeerTls: true,
  hasPeerSecret: true,
};

const OPEN: Protection = {
  insecure: false,
  hasTls: false,
  hasClientCredential: false,
  hasPeerTls: false,
  hasPeerSecret: false,
};

/** What each kind of port lacks on this host. */
function lacks(hostname: string, protection: Protection): string[] {
  const kinds: NodePort["kind"][] = ["client", "plaintext", "peer"];
  const ports = kinds.map((kind) => ({ name: kind, kind, address: { hostname, port: 1 } }));
  return unsecuredPorts(ports, protection).map(({ name, missing }) => `${name}: ${missing}`);
}

Deno.test("only loopback addresses and localhost need no protection", () => {
  for (const host of ["127.0.0.1", "127.8.0.3", "::1", "localhost"]) {
    assertEquals(lacks(host, OPEN), [], host);
  }
  for (const host of ["0.0.0.0", "::", "192.0.2.1", "a", "127.example", "localhost.example"]) {
    assertEquals(lacks(host, OPEN).length, 3, host);
    assertEquals(lacks(host, { ...OPEN, insecure: true }), [], host);
  }
});

Deno.test("each port needs its own TLS and its own credential", () => {
  const without = (key: keyof Protection) => lacks("a", { ...SECURED, [key]: false });
  assertEquals(lacks("a", SECURED), ["plaintext: TLS"]);
  assertEquals(without("hasTls"), ["client: TLS", "plaintext: TLS"]);
  assertEquals(without("hasClientCredential"), [
    "client: authentication",
    "plaintext: TLS,authentication",
  ]);
  assertEquals(without("hasPeerTls"), ["plaintext: TLS", "peer: TLS"]);
  assertEquals(without("hasPeerSecret"), ["plaintext: TLS", "peer: authentication"]);
});
