import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import * as amqplib from "npm:amqplib@2.4.6";
import { silentLogger } from "../../server/broker/mod.ts";
import { Renewable } from "../../lib/runtime/renewable.ts";
import { TestCluster } from "../../tests/cluster/test_cluster.ts";
import { until } from "../../tests/waiting.ts";
import { flowmq, withDirectory } from "../_testing.ts";
import { createAuthority, createCertificate } from "../node/certificates.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { type AmqpSettings, openAmqpPort } from "./amqp_port.ts";

const anyPort = { hostname: "127.0.0.1", port: 0 };

async function newIdentity() {
  const authority = await createAuthority();
  const identity = await createCertificate(authority, ["127.0.0.1"]);
  return { trust: { ca: [authority.cert] }, tls: { ...identity, endsAtMs: Infinity } };
}

Deno.test("a node with TLS serves plaintext AMQP only at --amqp-plaintext", async (t) => {
  const first = await newIdentity();
  const tls = new Renewable(first.tls);
  await using cluster = await TestCluster.startOnSockets(1, { tls });
  const node = cluster.nodes.get(1)!;
  await node.whenServing();
  async function open(settings: AmqpSettings) {
    const urls: string[] = [];
    const warnings: string[] = [];
    const log = {
      ...silentLogger,
      info: (line: string) => void urls.push(line.replace("AMQP: ", "")),
      warn: (line: string) => void warnings.push(line),
    };
    const port = (await openAmqpPort(node, cluster.portRuntime, { tls, log }, settings))!;
    return { urls, warnings, port, [Symbol.asyncDispose]: () => port.close() };
  }

  await t.step("--amqp alone uses TLS", async () => {
    await using amqp = await open({ listen: anyPort });
    assertEquals([amqp.urls.length, amqp.warnings], [1, []]);
    await assertRejects(() => amqplib.connect(amqp.urls[0]!.replace("amqps:", "amqp:")));
  });

  await t.step("--amqp-plaintext alone does not", async () => {
    await using amqp = await open({ listenPlaintext: anyPort });
    assertMatch(amqp.urls.join(), /^amqp:[^,]+$/);
    assertMatch(amqp.warnings.join(), /not encrypted/);
    await (await amqplib.connect(amqp.urls[0]!)).close();
  });

  await t.step("both share limits and metrics, and the certificate is reloaded", async () => {
    await using amqp = await open({ listen: anyPort, listenPlaintext: anyPort });
    const [secureUrl, plainUrl] = amqp.urls as [string, string];
    const secure = await amqplib.connect(secureUrl, first.trust);
    const plain = await amqplib.connect(plainUrl);
    const second = await newIdentity();
    tls.renew(second.tls);
    await until("the port has the new certificate", async () => {
      const renewed = await amqplib.connect(secureUrl, second.trust).catch(() => undefined);
      await renewed?.close();
      return renewed !== undefined;
    });
    for (const [before, connection] of [secure, plain].entries()) {
      const channel = await connection.createConfirmChannel();
      assertEquals((await channel.assertQueue("both")).messageCount, before);
      channel.sendToQueue("both", Buffer.from("x"));
      await channel.waitForConfirms();
    }
    assertEquals(amqp.port.measure()?.published, 2);
    await until("one port counts both connections", () => {
      const ports = node.measurePorts().filter(({ name }) => name.startsWith("amqp"));
      return ports.length === 1 && ports[0]!.loggedIn === 2;
    });
    await Promise.all([secure.close(), plain.close()]);
  });
});

Deno.test("with optional TLS, --amqp serves clients with and without it", async () => {
  const { trust, tls: identity } = await newIdentity();
  const tls = new Renewable({ ...identity, isOptional: true });
  await using cluster = await TestCluster.startOnSockets(1, { tls });
  const node = cluster.nodes.get(1)!;
  await node.whenServing();
  const config = { tls, log: silentLogger };
  const port = (await openAmqpPort(node, cluster.portRuntime, config, { listen: anyPort }))!;
  await using _port = { [Symbol.asyncDispose]: () => port.close() };
  for (const [before, scheme] of ["amqp", "amqps"].entries()) {
    const connection = await amqplib.connect(`${scheme}://127.0.0.1:${port.address.port}`, trust);
    const channel = await connection.createConfirmChannel();
    assertEquals((await channel.assertQueue("both")).messageCount, before);
    channel.sendToQueue("both", Buffer.from("x"));
    await channel.waitForConfirms();
    await connection.close();
  }
});

Deno.test("a node without TLS rejects --amqp together with --amqp-plaintext", () =>
  withDirectory(async (directory) => {
    const addresses = ["listen", "peer", "amqp", "amqp-plaintext"]
      .map((flag) => `--${flag}=127.0.0.1:0`);
    const { code, stderr } = await flowmq(["serve", `--data=${directory}`, ...addresses]);
    assertEquals(code, ExitCode.usage);
    assertMatch(stderr.join(), /TLS is not enabled, so both would be plaintext/);
  }));
