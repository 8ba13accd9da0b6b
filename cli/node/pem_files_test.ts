import { assertEquals, assertThrows } from "@std/assert";
import { createPrivateKey, generateKeyPairSync } from "node:crypto";
import { certificateForKey } from "../../lib/runtime/platforms/deno_certificate_check.ts";
import { withDirectory } from "../_testing.ts";
import { createAuthority } from "./certificates.ts";
import { UsageError } from "../terminal/failures.ts";
import { readCertificates, readKey } from "./pem_files.ts";

const { cert, key } = await createAuthority();

/** Returns binary data that starts with `bytes`. */
function binary(...bytes: number[]): Uint8Array {
  return new Uint8Array(bytes.concat(Array(99).fill(0xff)));
}

Deno.test("a file without a certificate or key is reported with its name and a fix", () =>
  withDirectory(async (folder) => {
    const path = `${folder}/a.pem`;
    const encrypted = (label: string, head = "") =>
      `-----BEGIN ${label}-----\n${head}MIIFLTBX\n-----END ${label}-----\n`;
    const settings = "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,11\n\n";
    const certificates: [contents: string | Uint8Array, reason: string][] = [
      ["\n", "the file is empty"],
      ["hello", "it is not PEM"],
      [key, "it contains a PRIVATE KEY"],
      [cert.slice(0, 99), "it is truncated"],
      [binary(0x30, 0x82, 3, 0x1c, 0x30, 0x82), `openssl x509 -inform der -in ${path} `],
      [binary(0x30, 0x82, 9, 0xef, 2, 1, 3), `openssl pkcs12 -nodes -in ${path} `],
      [cert.replaceAll("CERTIFICATE", "PKCS7"), `openssl pkcs7 -print_certs -in ${path} `],
    ];
    const keys: typeof certificates = [
      ["", "the file is empty"],
      [cert, "it contains a CERTIFICATE"],
      [
        encrypted("ENCRYPTED PRIVATE KEY"),
        `it is encrypted: decrypt it with openssl pkey -in ${path} `,
      ],
      [
        encrypted("RSA PRIVATE KEY", settings),
        `it is encrypted: decrypt it with openssl pkey -in ${path} `,
      ],
      [binary(0x30, 0x82, 4, 0xbd, 2, 1, 0), `openssl pkey -inform der -in ${path} `],
    ];
    for (const [read, table] of [[readCertificates, certificates], [readKey, keys]] as const) {
      for (const [contents, reason] of table) {
        const bytes = typeof contents === "string" ? new TextEncoder().encode(contents) : contents;
        await Deno.writeFile(path, bytes, { mode: 0o600 });
        const { message } = assertThrows(() => read(path), UsageError, reason);
        assertEquals(message.includes(path), true, message);
      }
    }
  }));

Deno.test("keys are read in every form that OpenSSL writes, and in UTF-16", () =>
  withDirectory(async (folder) => {
    const path = `${folder}/a.key`;
    const write = (text: string) => Deno.writeTextFile(path, text, { mode: 0o600 });
    const parameters =
      "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n";
    const own = createPrivateKey(key).export({ type: "sec1", format: "pem" });
    const forms = [key, own, parameters + own, `Bag Attributes: none\r\n\uFEFF${cert}${key}`];
    for (const form of forms) {
      await write(String(form));
      assertEquals(certificateForKey(readKey(path), [cert]), cert);
    }
    const rsa = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey;
    await write(String(rsa.export({ type: "pkcs1", format: "pem" })));
    assertEquals(readKey(path).split("\n")[0], "-----BEGIN RSA PRIVATE KEY-----");
    const units = Uint16Array.from(`\uFEFF${key}`, (unit) => unit.charCodeAt(0));
    await Deno.writeFile(path, new Uint8Array(units.buffer));
    assertEquals(readKey(path), key);
  }));
