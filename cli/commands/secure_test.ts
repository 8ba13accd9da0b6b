import { assertEquals, assertMatch, assertNotEquals, assertStringIncludes } from "@std/assert";
import { X509Certificate } from "node:crypto";
import { flowmq, withDirectory } from "../_testing.ts";
import { createAuthority } from "../node/certificates.ts";
import { hashToken } from "../../lib/wire/format/token_hash.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { tokenHashIn } from "../node/secure_folder.ts";

Deno.test("flowmq secure init creates a folder for each node, and a rerun keeps existing files", () =>
  withDirectory(async (directory) => {
    const out = `${directory}/secure`;
    const init = (nodes: string) => flowmq(["secure", "init", "--nodes", nodes, "--out", out]);
    const read = (name: string) => Deno.readTextFileSync(`${out}/${name}`);
    const first = await init("a.example+10.0.0.1,b.example");
    assertEquals([first.code, first.stdout.trimEnd().split("\n").length], [ExitCode.ok, 3]);
    const files = ["admin.token", "ca.pem", "node.key", "node.pem", "peer.secret"];
    for (const node of ["a.example", "b.example"]) {
      const found = [...Deno.readDirSync(`${out}/${node}`)].map(({ name }) => name).sort();
      assertEquals(found, files);
      for (const name of files) {
        assertEquals(Deno.statSync(`${out}/${node}/${name}`).mode! & 0o777, 0o600);
      }
      assertEquals(read(`${node}/peer.secret`), read("peer.secret"));
    }
    assertEquals(Deno.statSync(out).mode! & 0o777, 0o700);

    assertEquals(read("b.example/admin.token"), read("admin.token"));

    const [ca, a] = [read("ca.pem"), read("a.example/node.pem")];
    await init("a.example,c.example");
    assertEquals([read("ca.pem"), read("a.example/node.pem")], [ca, a]);
    const issued = (name: string) =>
      new X509Certificate(read(`${name}/node.pem`)).checkIssued(new X509Certificate(ca));
    assertEquals(issued("c.example"), true);
    // A node's folder holds only the token's hash: enough to verify the token, but not to log in.
    const hash = hashToken(read("admin.token").trim());
    assertEquals(read("c.example/admin.token"), `sha256:${hash}\n`);
    assertEquals(tokenHashIn(read("c.example/admin.token").trim()), hash);

    assertEquals((await flowmq(["secure", "renew", "--out", out])).code, ExitCode.ok);
    assertNotEquals(read("a.example/node.pem"), a);
    assertEquals(issued("a.example"), true);
    const hosts = new X509Certificate(read("a.example/node.pem")).subjectAltName;
    assertEquals(hosts, new X509Certificate(a).subjectAltName);
    assertMatch(hosts!, /10\.0\.0\.1/);
  }));

Deno.test("adding a host reissues a node's certificate, and keeps its other hosts and its secrets", () =>
  withDirectory(async (directory) => {
    const out = `${directory}/secure`;
    const init = async (nodes: string) => {
      const { stdout } = await flowmq(["secure", "init", "--nodes", nodes, "--out", out, "--json"]);
      const { nodes: made, renewed } = JSON.parse(stdout);
      return { made, renewed };
    };
    const own = `${out}/a.example`;
    const read = (name: string) => Deno.readTextFileSync(`${own}/${name}`);
    assertEquals(await init("a.example+::ffff:10.0.0.1"), { made: [own], renewed: [] });
    const [cert, secret] = [read("node.pem"), read("peer.secret")];
    assertEquals(await init("a.example,A.Example+::ffff:a00:1"), {
      made: [`${out}/A.Example`],
      renewed: [],
    });
    assertEquals(read("node.pem"), cert);

    assertEquals(await init("a.example+b.example"), { made: [], renewed: [own] });
    assertEquals(read("peer.secret"), secret);
    const names = new X509Certificate(read("node.pem")).subjectAltName!;
    assertEquals(
      names.split(", ").map((name) => name.replace(/^.*?:/, "")).sort(),
      ["127.0.0.1", "::1", "::ffff:10.0.0.1", "a.example", "b.example", "localhost"],
    );
    const { stdout } = await flowmq([
      "secure",
      "init",
      "--nodes",
      "a.example+c.example",
      "--out",
      out,
    ]);
    assertEquals(stdout, `copy ${own}/node.key and node.pem into DATA/secure on that machine\n`);
  }));

Deno.test("flowmq secure init reports problems with a custom CA, and creates no folder", () =>
  withDirectory(async (out) => {
    const init = () => flowmq(["secure", "init", "--nodes", "a.example", "--out", out]);
    const [own, other] = [await createAuthority(), await createAuthority()];
    // The CA certificate is not secret, so it may be world-readable.
    await Deno.writeTextFile(`${out}/ca.pem`, own.cert, { mode: 0o644 });
    const outcomes: [key: string, reason: string][] = [
      [other.key, "the key does not match the certificate"],
      [
        other.key.replaceAll("PRIVATE", "ENCRYPTED PRIVATE"),
        "it is encrypted: decrypt it with openssl pkey",
      ],
      ["", "the file is empty"],
    ];
    for (const [key, reason] of outcomes) {
      await Deno.writeTextFile(`${out}/ca.key`, key, { mode: 0o600 });
      const { code, stderr } = await init();
      assertEquals(code, ExitCode.usage);
      assertStringIncludes(stderr[0]!, `${out}/ca.key`);
      assertStringIncludes(stderr[0]!, reason);
    }
    assertEquals([...Deno.readDirSync(out)].some(({ isDirectory }) => isDirectory), false);
    await Deno.writeTextFile(`${out}/ca.key`, own.key);
    assertEquals((await init()).code, ExitCode.ok);
  }));

Deno.test("a secret that other users can read is rejected, with the command that fixes it", () =>
  withDirectory(async (directory) => {
    const path = `${directory}/token`;
    Deno.writeTextFileSync(path, "fmq_x", { mode: 0o644 });
    const { code, stderr } = await flowmq(["queue", "ls", "--token-file", path]);
    assertEquals(
      [code, stderr],
      [ExitCode.usage, [
        `flowmq: other users can read the secret in ${path}: run chmod 600 ${path}`,
      ]],
    );
  }));
