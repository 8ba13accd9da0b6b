/**
 * The state that 0.5.0 introduced survives an upgrade and a restore: policies, custom job ids,
 * stored results, port settings, passwords and deletion protection. So do the quotas, user limits
 * and key headers of 0.6.0. The definitions files of these releases still apply.
 *
 * @module
 */

import { assert, assertEquals, assertObjectMatch, assertRejects } from "@std/assert";
import * as amqplib from "npm:amqplib@2.4.6";
import type { Client } from "../../mod.ts";
import { FEATURE_LEVEL } from "../../format/feature_level.ts";
import { amqpUrlOf, withAmqp } from "../amqp/programs.ts";
import { processTest } from "../process/process_test_case.ts";
import { until } from "../waiting.ts";
import { isAtLeast, type Release, releases, shellCommandOf } from "./released_version.ts";
import { Versions } from "./versions.ts";

const token = "the-token-of-the-administrator";
const VARIABLES = `FLOWMQ_TOKEN=${token} GUEST_PASSWORD=guest`;

const DEFINITIONS = `
policies:
  - { name: shop, pattern: "shop.*", defaults: { maxDeliveries: 5 }, limits: { maxBytes: 1GiB } }
queues:
  - { name: shop.reports, resultTtlMs: 1d, maxResults: 100, deletionProtection: true }
  - name: shop.fifo
    order: key
    tags: { team: shop }
    sqsAttributes: { DeduplicationScope: messageGroup }
topics:
  - { name: shop.events, amqpDeclaration: { type: topic, durable: "true" } }
subscriptions:
  - { topic: shop.events, target: shop.reports, pattern: "order.*" }
schedules:
  - { queue: shop.fifo, id: leap, cron: "0 6 29 2 *", body: digest }
users:
  - { name: ann, allow: [admin], tokens: [{ secret: { env: FLOWMQ_TOKEN } }] }
  - { name: guest, allow: ["manage:local=*", "login=amqp:/"], password: { env: GUEST_PASSWORD } }
`;

/** The definitions that 0.6.0 introduced. */
const QUOTAS = {
  memoryQuotaBytes: 1 << 20,
  maxMemoryBytes: 8 << 20,
  diskQuotaBytes: 2 << 20,
  maxDiskBytes: 64 << 20,
};
const USER_LIMITS = { maxConnections: 20, maxChannels: 30, maxConsumers: 40 };
const KEY_HEADERS = { keyHeader: "customer", uniqueHeader: "event" };

function definitionsFor(release: Release): string {
  if (!isAtLeast(release, "0.6.0")) return DEFINITIONS;
  const row = (fields: object): string => `$&  - ${JSON.stringify(fields)}\n`;
  return DEFINITIONS
    .replace("policies:\n", row({ name: "tenant", pattern: "tenant.*", ...QUOTAS }))
    .replace("queues:\n", row({ name: "tenant.events", ...KEY_HEADERS }))
    .replace("users:\n", row({ name: "limited", allow: ["monitor"], ...USER_LIMITS }));
}

async function assertLimitsHold(client: Client): Promise<void> {
  const policies = await client.policies.list();
  assertObjectMatch(policies.find(({ name }) => name === "tenant")!, QUOTAS);
  const users = await client.users.list();
  assertObjectMatch(users.find(({ name }) => name === "limited")!, USER_LIMITS);
  assertObjectMatch((await client.queue("tenant.events").info()).settings, KEY_HEADERS);
}

const DEDUPLICATED = { jobId: "waiting", unique: "once", uniqueForMs: 86_400_000 };

/** A result that is large enough to be stored only in the log. */
const resultOf = (jobId: string): string => jobId.repeat(1_000);

async function runJob(client: Client, jobId: string): Promise<void> {
  const reports = client.queue("shop.reports");
  await reports.publish("report", { jobId });
  await reports.work(() => resultOf(jobId), { maxJobs: 1 });
}

/** Logs in with a password, and declares a queue. Fails if it exists with other arguments. */
async function declareOverAmqp(url: string, maxLength = 7): Promise<void> {
  const connection = await amqplib.connect(url);
  try {
    const channel = (await connection.createChannel()).on("error", () => {});
    await channel.assertQueue("declared", { maxLength, arguments: { "x-queue-type": "quorum" } });
  } finally {
    await connection.close();
  }
}

async function assertDefinitionsHold(client: Client, amqpUrl: string): Promise<void> {
  const { settings } = await client.createQueue("shop.new");
  assertObjectMatch(settings, { maxDeliveries: 5, maxBytes: 2 ** 30 });
  await client.deleteQueue("shop.new");
  await assertRejects(() => client.deleteQueue("shop.reports"), Error, "protect");
  assertObjectMatch((await client.queue("shop.fifo").info()).settings, {
    tags: { team: "shop" },
    sqsAttributes: { DeduplicationScope: "messageGroup" },
  });
  await assertRejects(() => declareOverAmqp(amqpUrl, 8), Error, "406");
  await declareOverAmqp(amqpUrl);
  await assertRejects(() => declareOverAmqp(amqpUrl.replace(":guest@", ":wrong@")), Error, "403");
}

async function assertJobsExist(client: Client): Promise<void> {
  const reports = client.queue("shop.reports");
  for (const jobId of ["in-snapshot", "in-log"]) {
    assertEquals((await reports.job(jobId)).result, resultOf(jobId));
  }
  assertEquals((await reports.job("waiting")).state, "waiting");
  assert((await reports.publish("again", DEDUPLICATED)).duplicate);
}

for (const release of releases.filter((release) => isAtLeast(release, "0.5.0"))) {
  const versions = new Versions(release);
  processTest(
    `the definitions and jobs of ${release.version} are read from its directory, backup and export`,
    {
      nodes: 1,
      adapt: (settings) => versions.adapt(withAmqp(settings)),
      serveArguments: ["--shards=1", "--segment-bytes=128KiB", "--snapshot-bytes=256KiB"],
      extraSeconds: 120,
    },
    async (test) => {
      const node = test.cluster.node(1);
      const { dataDirectory } = node.settings;
      const amqpUrl = amqpUrlOf(node.clientAddress);
      const today = (line: string) => test.shell.output(`${VARIABLES} flowmq ${line}`);
      const released = (line: string) =>
        test.shell.output(`${VARIABLES} ${shellCommandOf(release)} ${line}`);
      const connect = async () =>
        test.connect("admin", { token }, (await release.client()).connect);

      const written = `${test.directory}/written.yaml`;
      await Deno.writeTextFile(written, definitionsFor(release));
      await released(`definitions apply ${written}`);
      await declareOverAmqp(amqpUrl);
      const source = await connect();
      await runJob(source, "in-snapshot");
      await until("the log has a snapshot", async () => {
        for (let i = 0; i < 10; i++) await source.queue("bulk").publish(new Uint8Array(50_000));
        return JSON.parse(await today(`log inspect ${dataDirectory} --json`)).snapshot !== null;
      });
      await runJob(source, "in-log");
      await source.queue("shop.reports").publish("report", DEDUPLICATED);
      await released("definitions export exported.yaml");
      await released("backup old.backup");

      /**
       * Restarts with the current version. With a command, the node is empty until that has run.
       */
      async function restart(command?: string): Promise<Client> {
        await test.closeClients(100);
        await node.kill();
        if (command !== undefined) await Deno.remove(dataDirectory, { recursive: true });
        versions.set(1, "today");
        await node.start();
        if (command !== undefined) await today(command);
        const client = await connect();
        await until("the upgrade is finalized", async () => {
          const { shards } = await client.cluster.nodeStatus();
          return shards.every(({ featureLevel }) => featureLevel === FEATURE_LEVEL);
        });
        // A difference is a nonzero exit code.
        await today("definitions diff exported.yaml");
        await assertDefinitionsHold(client, amqpUrl);
        if (isAtLeast(release, "0.6.0")) await assertLimitsHold(client);
        return client;
      }

      await assertJobsExist(await restart());
      await today(`definitions diff ${written}`);
      // A deployment pipeline that still has the released command sees no drift.
      await released("definitions diff exported.yaml");
      await released("definitions export upgraded.yaml");
      await test.shell.output("diff exported.yaml upgraded.yaml");
      await assertJobsExist(await restart("restore old.backup"));
      await restart("definitions apply exported.yaml");
    },
  );
}
