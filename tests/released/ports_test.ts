/**
 * What the HTTP, SQS and AMQP ports of a release have stored keeps its meaning: while the upgrade
 * is deferred, after a rollback, after the upgrade, and after a restore.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import type { LocalNodeSettings } from "../../cli/local_cluster/local_node.ts";
import { FEATURE_LEVEL } from "../../format/feature_level.ts";
import { amqpUrlOf, withAmqp } from "../amqp/programs.ts";
import { assertAsDeclared, declareAll, replaceTags, tagNames } from "../cluster/port_settings.ts";
import { repositoryRoot } from "../paths.ts";
import { processTest } from "../process/process_test_case.ts";
import { program } from "../process/program.ts";
import { until } from "../waiting.ts";
import { commandLineOf } from "./command_line.ts";
import { isAtLeast, releases } from "./released_version.ts";

function httpAddressOf(clientAddress: string): string {
  return clientAddress.replace(/\d+$/, "7401");
}

/** Keys and queries. The queue has 4 partitions, and the quotes change the partition of a key. */
const REQUESTS = [
  ["order-17", ""],
  ['"order-18"', ""],
  ['"order-19"', ""],
  ['"order-20"', "&key=customer&priority=2"],
] as const;

/** Sends each request. Returns the status and the message's place. */
async function publishAll(http: string, body = "one tea"): Promise<string[]> {
  const outcomes = [];
  for (const [key, query] of REQUESTS) {
    const response = await fetch(`${http}/v1/queues/once/messages?unique-for=1d${query}`, {
      method: "POST",
      headers: { "idempotency-key": key },
      body,
    });
    const { partition, offset } = await response.json();
    outcomes.push(response.ok ? `${partition}/${offset}` : `${response.status}`);
  }
  return outcomes;
}

for (const release of releases.filter((release) => isAtLeast(release, "0.3.0"))) {
  const hasAmqp = isAtLeast(release, "0.4.0");
  const { level } = release;
  let isReleased = true;
  const adapt = (settings: LocalNodeSettings): LocalNodeSettings => ({
    ...settings,
    get program() {
      return isReleased ? release.program : program;
    },
    get serveArguments() {
      return [
        ...(hasAmqp ? withAmqp(settings) : settings).serveArguments,
        `--http=${httpAddressOf(settings.clientAddress)}`,
        ...isReleased ? [] : ["--hold-upgrade"],
      ];
    },
  });
  processTest(
    `idempotency keys, SQS attributes and AMQP declarations of ${release.version} keep working`,
    { nodes: 1, adapt },
    async (test) => {
      const node = test.cluster.node(1);
      const { clientAddress } = node;
      const ports = {
        http: `http://${httpAddressOf(clientAddress)}`,
        amqp: hasAmqp ? amqpUrlOf(clientAddress) : undefined,
      };
      const client = await test.connect("operator");
      const untilLevel = (level: number) =>
        until(`the shards are at level ${level}`, async () => {
          const { shards } = await client.cluster.nodeStatus();
          return shards.every(({ featureLevel = 0 }) => featureLevel >= level);
        });
      const restart = async (version: "released" | "today") => {
        await node.kill();
        isReleased = version === "released";
        await node.start();
        await untilLevel(level);
      };
      await untilLevel(level);
      await declareAll(ports);
      await client.createQueue("once", { partitions: 4 });
      const places = await publishAll(ports.http);
      const assertUnchanged = async () => {
        assertEquals(await publishAll(ports.http), places);
        assertEquals(await publishAll(ports.http, "one coffee"), REQUESTS.map(() => "422"));
        await assertAsDeclared(ports);
      };
      const backup = `${test.directory}/old.backup`;
      const released = await commandLineOf(release.root, clientAddress);
      assertEquals((await released(["backup", backup])).code, 0);

      await restart("today");
      await replaceTags(client, ports);
      await assertUnchanged();
      // `--hold-upgrade` defers only the newest level.
      if (level >= FEATURE_LEVEL - 1) {
        await restart("released");
        await assertUnchanged();
        await restart("today");
      }
      await client.cluster.finishUpgrade();
      assertEquals(await tagNames(client), ["team"]);
      await assertUnchanged();

      for (const flowmq of [await commandLineOf(repositoryRoot, clientAddress), released]) {
        const { code, stderr } = await flowmq(["restore", backup, "--replace"]);
        assertEquals(code, 0, stderr.join("\n"));
        assertEquals(await tagNames(client), ["owner"]);
        await assertUnchanged();
      }
    },
  );
}
