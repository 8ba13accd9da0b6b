import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { certificateTimes, type NodeConfig } from "../../server/broker/common/config.ts";
import { silentLogger } from "../../server/broker/common/logger.ts";
import { until } from "../../tests/waiting.ts";
import { type Certificate, createAuthority, createCertificate } from "./certificates.ts";
import { UsageError } from "../terminal/failures.ts";
import { nodeSecurity, securityFlags } from "./node_security.ts";
import { makeNodeFolders } from "./secure_folder.ts";
import { writeSecret } from "./secret_file.ts";

const none = Object.fromEntries(Object.keys(securityFlags).map((key) => [key, undefined])) as {
  readonly [K in keyof typeof securityFlags]: undefined;
};

/** Sets up a node whose data directory has a `secure` folder. */
async function setUp() {
  const path = Deno.makeTempDirSync({ prefix: "flowmq-test-" });
  await makeNodeFolders(`${path}/all`, [["a.example"]]);
  Deno.mkdirSync(`${path}/data`);
  Deno.renameSync(`${path}/all/a.example`, `${path}/data/secure`);
  const told: string[] = [];
  const tell = (message: string, { reason = "" } = {}) => told.push(`${message} ${reason}`);
  let reload = () => {};
  const start = (flags: Partial<Parameters<typeof nodeSecurity>[0]> = {}) =>
    nodeSecurity(
      { ...none, data: `${path}/data`, ...flags },
      { ...silentLogger, warn: tell, error: tell },
      { onReload: (callback) => (reload = callback, () => {}) },
    );
  return {
    path,
    told,
    start,
    reload: () => reload(),
    [Symbol.dispose]: () => Deno.removeSync(path, { recursive: true }),
  };
}

Deno.test("a node loads its secure folder, and reloads a renewed certificate immediately", async () => {
  using node = await setUp();
  const secure = `${node.path}/data/secure`;
  using security = await node.start();
  assertEquals(security.peerSecret, Deno.readTextFileSync(`${secure}/peer.secret`).trim());
  assertEquals(security.adminTokenHash?.length, 64);
  assertEquals(security.tls, security.peerTls);
  const first = security.tls!.current;
  assertEquals(first.endsAtMs - first.overdueAtMs!, 7 * 86_400_000);

  const authority = await createAuthority();
  const stranger = await createCertificate(authority, ["a.example"]);
  writeSecret(`${secure}/node.key`, stranger.key);
  node.reload();
  await until("the node has read the files", () => node.told.length === 1);
  assertEquals(security.tls!.current, first);
  assertEquals(/old certificate.*does not match the/.test(node.told[0]!), true, node.told[0]);
  writeSecret(`${secure}/node.pem`, stranger.cert);
  writeSecret(`${secure}/ca.pem`, authority.cert);
  node.reload();
  await until("the node has the new certificate", () => security.tls!.current !== first);
  assertEquals(security.tls!.current.cert, stranger.cert);
});

Deno.test("a node reports the expiry of a CA that ends before its certificate", async () => {
  using node = await setUp();
  const secure = `${node.path}/data/secure`;
  // A CA of the same name, with two days left.
  const { now } = Date;
  Date.now = () => now() - 3_648 * 86_400_000;
  const old = await createAuthority().finally(() => Date.now = now);
  Deno.writeTextFileSync(`${node.path}/old.pem`, old.cert);
  const files = { tlsCert: `${secure}/node.pem`, tlsKey: `${secure}/node.key` };
  const timesOf = async (flags: Parameters<typeof node.start>[0]) => {
    using security = await node.start(flags);
    const times = certificateTimes(security as unknown as NodeConfig)!;
    return [times.certificateOverdueAtMs! < Date.now(), times.isCaExpiry ?? false];
  };
  assertEquals(await timesOf({}), [false, false]);
  assertEquals(await timesOf({ ...files, tlsClientCa: `${node.path}/old.pem` }), [true, true]);
  assertMatch(node.told.at(-1)!, /^A CA certificate expires soon/);
  writeSecret(`${secure}/ca.pem`, old.cert);
  assertEquals(await timesOf({}), [true, true]);
});

Deno.test("a node does not start with incomplete TLS flags, or with a key that other users can read", async () => {
  using node = await setUp();
  const secure = `${node.path}/data/secure`;
  await assertRejects(() => node.start({ tlsCert: "x" }), UsageError, "--tls-key is missing");
  if (Deno.build.os !== "windows") {
    Deno.chmodSync(`${secure}/node.key`, 0o644);
    await assertRejects(() => node.start(), UsageError, `chmod 600 ${secure}/node.key`);
  }
  Deno.removeSync(`${secure}/node.key`);
  await assertRejects(() => node.start(), UsageError, "cannot read");
});

Deno.test("a node rejects an admin or client folder, and names its own", async () => {
  using node = await setUp();
  const admin = `${node.path}/all`;
  const refused = (message: string, flags: Parameters<typeof node.start>[0]) =>
    assertRejects(() => node.start(flags), UsageError, message);
  await refused(
    `${admin} holds client credentials, not a node's: omit --secure-dir and unset ` +
      `FLOWMQ_SECURE_DIR to use this node's own folder, ${node.path}/data/secure`,
    { secureDir: admin },
  );
  await makeNodeFolders(admin, [["b.example"]]);
  await refused(
    `${admin} holds admin credentials, not a node's: set --secure-dir to the folder that ` +
      `flowmq secure init created for this node, such as ${admin}/b.example`,
    { secureDir: admin, data: `${node.path}/new` },
  );
  const [cert, key] = ["node.pem", "node.key"].map((name) => `${admin}/b.example/${name}`);
  const files = { tlsCert: cert, tlsKey: key, peerTlsCert: cert, peerTlsKey: key };
  using security = await node.start({ ...files, peerTlsCa: `${admin}/ca.pem`, secureDir: admin });
  assertEquals(security.adminTokenHash?.length, 64);
});

const dayMs = 86_400_000;

/** Runs `make` with `Date.now()` shifted by `daysFromNow` days. */
async function on<T>(daysFromNow: number, make: () => Promise<T>): Promise<T> {
  const { now } = Date;
  Date.now = () => now() + daysFromNow * dayMs;
  try {
    return await make();
  } finally {
    Date.now = now;
  }
}

/** Sets up the first of two nodes, with certificates from the CA in its folder. */
async function setUpFirstOfTwo() {
  const node = await setUp();
  const secure = `${node.path}/data/secure`;
  const peerAddress = { hostname: "a.example", port: 1 };
  const cluster = [
    { id: 1, peerAddress },
    { id: 2, peerAddress: { hostname: "b.example", port: 1 } },
  ];
  const read = (name: string) => Deno.readTextFileSync(`${node.path}/all/${name}`);
  const authority = { cert: read("ca.pem"), key: read("ca.key") };
  const stranger = await createAuthority();
  const make = (hosts: string[], by = authority) => () => createCertificate(by, hosts);
  return {
    ...node,
    secure,
    authority,
    start: () => node.start({ cluster, node: 1, listen: { hostname: "0.0.0.0", port: 2 } }),
    startAlone: () => node.start({ node: 1, listen: { hostname: "0.0.0.0", port: 2 } }),
    write({ cert, key }: Certificate) {
      writeSecret(`${secure}/node.key`, key);
      writeSecret(`${secure}/node.pem`, cert);
    },
    good: await make(["a.example"])(),
    /** Certificates that a server can load, but that peers reject. */
    bad: {
      "it expired on": await on(-400, make(["a.example"])),
      "it is not valid until": await on(30, make(["a.example"])),
      "its certificate is for b.example, localhost": await make(["b.example"])(),
      "its certificate is from a CA that is not trusted": await make(["a.example"], stranger)(),
      "it presented a CA certificate": authority,
    },
  };
}

Deno.test("a running node replaces a valid certificate only with a valid one", async () => {
  using node = await setUpFirstOfTwo();
  using security = await node.start();
  const { good } = node;
  const first = security.tls!.current;
  const files: [reason: string, certificate: Certificate, ca?: string][] = [
    ...Object.entries(node.bad),
    ["does not match the certificate", { cert: good.cert, key: node.authority.key }],
    ["it is truncated", { ...good, cert: good.cert.slice(0, 300) }],
    ["no certificate found in", { ...good, cert: "" }],
    ["no secret found in", { ...good, key: "" }],
    ["has expired", good, (await on(-4_000, createAuthority)).cert],
  ];
  for (const [reason, certificate, ca = node.authority.cert] of files) {
    node.told.length = 0;
    node.write(certificate);
    writeSecret(`${node.secure}/ca.pem`, ca);
    node.reload();
    await until("the node has read the files", () => node.told.length === 1);
    assertEquals(
      node.told[0]!.startsWith("Certificate reload failed: keeping the old certificate "),
      true,
      node.told[0],
    );
    assertEquals(node.told[0]!.includes(reason), true, node.told[0]);
    assertEquals(security.tls!.current, first);
  }
  // Some tools write the CA certificate first.
  node.write({ ...good, cert: node.authority.cert + good.cert });
  writeSecret(`${node.secure}/ca.pem`, node.authority.cert);
  node.reload();
  await until("the node has the new certificate", () => security.tls!.current !== first);
  assertEquals(security.tls!.current.cert, good.cert + node.authority.cert);
});

Deno.test("a single node keeps its certificate instead of one for another host or CA", async () => {
  using node = await setUpFirstOfTwo();
  using security = await node.startAlone();
  const first = security.tls!.current;
  for (const [reason, certificate] of Object.entries(node.bad)) {
    node.told.length = 0;
    node.write(certificate);
    node.reload();
    await until("the node has read the files", () => node.told.length === 1);
    assertEquals([node.told[0]!.includes(reason), security.tls!.current], [true, first]);
  }
  node.write(node.good);
  node.reload();
  await until("the node has the new certificate", () => security.tls!.current !== first);
});

Deno.test("a node starts with a certificate that peers reject, warns, and accepts any better one", async () => {
  using node = await setUpFirstOfTwo();
  for (const [reason, certificate] of Object.entries(node.bad)) {
    node.told.length = 0;
    node.write(certificate);
    using security = await node.start();
    const isOver = reason.startsWith("it expired");
    const told = isOver
      ? "A certificate expires soon or has expired"
      : `reject this node's certificate ${reason}`;
    assertEquals([node.told.length, node.told[0]!.includes(told)], [1, true], node.told.join());
    node.write(node.good);
    node.reload();
    await until("the node has a good one", () => security.tls!.current.cert === node.good.cert);
  }
});
