import { assertEquals, assertStringIncludes } from "@std/assert";
import { messageOf } from "./thrown.ts";
import { tlsFailure } from "./tls_failure.ts";

Deno.test("tlsFailure() names the hosts of a certificate, in Deno and in Node", () => {
  const deno = new Error(
    'invalid peer certificate: certificate not valid for name "c.example"; certificate is only valid ' +
      'for DnsName("a.example"), DnsName("localhost") or IpAddress(127.0.0.1)',
  );
  const node = Object.assign(
    new Error("Hostname/IP does not match certificate's altnames: Host: c.example. is not in …"),
    { cert: { subjectaltname: "DNS:a.example, DNS:localhost, IP Address:127.0.0.1" } },
  );
  for (const error of [deno, node]) {
    assertEquals(
      messageOf(tlsFailure(error, "c.example")),
      "its certificate is for a.example, localhost, 127.0.0.1, not for c.example",
    );
  }
});

Deno.test("tlsFailure() explains what a certificate lacks to match its host", () => {
  const names = 'certificate not valid for name "127.0.0.1"; certificate is';
  const node =
    "Hostname/IP does not match certificate's altnames: IP: 127.0.0.1 is not in the cert's list: ";
  const failures: [error: Error, words: string][] = [
    [
      new Error("invalid peer certificate: Other(OtherError(UnsupportedCertVersion))"),
      "is X.509 v1",
    ],
    [
      new Error(`${names} not valid for any names (according to its …)`),
      "lists no hosts: 127.0.0.1 must",
    ],
    [Object.assign(new Error(node), { cert: {} }), "lists no hosts: 127.0.0.1 must"],
    [new Error(`${names} only valid for DnsName("127.0.0.1")`), "lists 127.0.0.1 as a DNS name"],
    [
      Object.assign(new Error(node), { cert: { subjectaltname: "DNS:127.0.0.1" } }),
      "lists 127.0.0.1 as a DNS name",
    ],
  ];
  for (const [error, words] of failures) {
    assertStringIncludes(messageOf(tlsFailure(error, "127.0.0.1")), `its certificate ${words}`);
  }
});

Deno.test("tlsFailure() returns network errors unchanged", () => {
  const refused = new Deno.errors.ConnectionRefused("Connection refused (os error 111)");
  assertEquals(tlsFailure(refused, "a.example"), refused);
});
