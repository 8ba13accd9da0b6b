import { assertEquals, assertThrows } from "@std/assert";
import { createAuthority } from "../../cli/node/certificates.ts";
import { certificatesIn, normalizeCertificates } from "./pem.ts";

const [a, b] = [(await createAuthority()).cert, (await createAuthority()).cert];

Deno.test("certificatesIn() finds all certificates in loosely formatted PEM", () => {
  const bytes = atob(a.replaceAll(/-----.*-----|\s/g, ""));
  // OpenSSL appends trust settings to the certificate.
  const trusted = `-----BEGIN TRUSTED CERTIFICATE-----\n${btoa(`${bytes}0\0`)}\n` +
    "-----END TRUSTED CERTIFICATE-----";
  const texts = {
    "with a byte order mark": `\uFEFF${a}${b}`,
    "with CRLF line endings": (a + b).replaceAll("\n", "\r\n"),
    "joined without a newline": a.trimEnd() + b.trimEnd(),
    "with text between them": `Subject: a\n${a}\n# the other one\n${b}\nend`,
    "with whitespace around each line": (a + b).replaceAll("\n", " \t\n  "),
    "each in one line": (a + b).replaceAll(/(?<![-])\n(?!-)/g, ""),
    "beside a key": `-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n${a}${b}`,
    "in OpenSSL's trusted format": `${trusted}\n${b}`,
  };
  for (const [how, text] of Object.entries(texts)) assertEquals(certificatesIn(text), [a, b], how);
  assertEquals(certificatesIn("# no CA yet"), []);
});

Deno.test("certificatesIn() rejects incomplete PEM", () => {
  for (const text of [a.slice(0, 60), a + b.slice(0, 300), a.slice(0, 300) + b, a.slice(300) + b]) {
    assertThrows(() => certificatesIn(text), SyntaxError, "truncated");
  }
  const withoutLine = a.replace(/\n.*\n(?=.*\n-----END)/, "\n");
  assertThrows(() => certificatesIn(withoutLine + b), SyntaxError, "corrupt");
});

Deno.test("normalizeCertificates() returns unparsable text unchanged", () => {
  assertEquals(normalizeCertificates(`\uFEFF${a}`), a);
  for (const text of ["", "none", a.slice(0, 60)]) assertEquals(normalizeCertificates(text), text);
});
