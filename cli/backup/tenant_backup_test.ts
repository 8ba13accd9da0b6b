/**
 * Two tenants share a shard, its log entries and its tables. Every string that belongs to a tenant
 * contains its name, so a search of a partial backup for the other name finds any leak.
 */

import { assert, assertEquals } from "@std/assert";
import { zstdDecompressSync } from "node:zlib";
import { type Client, connect } from "../../mod.ts";
import { hashPassword } from "../../lib/wire/format/password_hash.ts";
import { hashToken, readU32 } from "../../lib/wire/mod.ts";
import { blockHeaderBytes } from "../../server/broker/backup/backup_format.ts";
import { BackupReader } from "../../server/broker/backup/backup_reader.ts";
import { Random } from "../../tests/simulation/world/random.ts";
import { until } from "../../tests/waiting.ts";
import { withDirectory, withNode } from "../_testing.ts";

const [OURS, THEIRS] = ["acorn", "zebra"] as const;
const TENANTS = [OURS, THEIRS];

/** More than the outbox takes for one partition, so that the rest wait in their source. */
const COPIES = 1_100;

/** The header lines and the decompressed blocks of a backup, with one character per byte. */
function textOf(file: Uint8Array): string {
  const decoder = new TextDecoder("latin1");
  let at = file.indexOf(10, file.indexOf(10) + 1) + 1;
  let text = decoder.decode(file.subarray(0, at));
  while (at < file.length) {
    const end = at + blockHeaderBytes + readU32(file, at + 8);
    text += decoder.decode(zstdDecompressSync(file.subarray(at + blockHeaderBytes, end)));
    at = end;
  }
  return text;
}

/** Uses the features that keep state, within the queues of one tenant. */
async function setUp(client: Client, tenant: string, random: Random): Promise<void> {
  const mark = (what: string): string => `${tenant}-${what}-${random.below(1e9)}`;
  const queue = (name: string) => client.queue(`${tenant}.${name}`);
  await client.createQueue(`${tenant}.jobs`, { historyMs: 3_600_000, leaseMs: 600_000 });
  for (const name of ["more", "steps"]) await client.createQueue(`${tenant}.${name}`);
  await client.createQueue(`${tenant}.full`, { maxMessages: 1 });
  await queue("full").publish(mark("body"));
  await client.createQueue(`${tenant}.deleted`);
  await queue("deleted").publish(mark("body"));
  await client.deleteQueue(`${tenant}.deleted`);

  await queue("jobs").publishBatch(Array.from({ length: random.integer(12, 20) }, () => ({
    body: mark("body"),
    key: mark("key"),
    headers: { note: mark("header") },
    jobId: mark("id"),
    unique: mark("unique"),
    uniqueForMs: 3_600_000,
  })));
  await queue("more").publishBatch([{ body: mark("body") }, { body: mark("body") }]);
  await queue("jobs").schedules.ensure(mark("schedule"), { everyMs: 3_600_000, body: mark("due") });
  const jobs = queue("jobs");
  const [saved, failed, dead] = (await jobs.receive({ max: 3 })).map(({ leaseId }) => leaseId);
  for (const leaseId of [saved!, dead!]) {
    await jobs.progress(leaseId, mark("progress"));
    await jobs.saveCheckpoint(leaseId, mark("checkpoint"));
  }
  await jobs.settle([
    { leaseId: saved!, operation: "release", delayMs: 3_600_000 },
    { leaseId: failed!, operation: "nack", reason: mark("error"), delayMs: 3_600_000 },
    { leaseId: dead!, operation: "reject", reason: mark("error") },
  ]);
  await until("it is dead-lettered", async () => (await jobs.deadLetters()).length === 1);
  const producer = await queue("named").producer(mark("producer"));
  await producer.publish(mark("body"));

  await client.topics.create(`${tenant}.events`);
  await client.topic(`${tenant}.events`).subscribe(`${tenant}.feed`, { name: mark("filter") });
  await client.topic(`${tenant}.events`).publish(mark("event"));
  await until("it is copied", async () => (await queue("feed").info()).ready === 1);
  const completion = { queue: `${tenant}.done`, body: mark("completion") };
  await (await client.batches.create({ completion })).add(`${tenant}.members`, mark("member"));
}

/** Makes the tenants share log entries. Returns the ticket of a batch of the other tenant. */
async function mingle(client: Client, random: Random): Promise<string> {
  const mark = (tenant: string): string =>
    `${tenant}-${random.below(1e9)}-`.repeat(random.integer(2, 9));
  const leases = [];
  for (const tenant of TENANTS) {
    for (const queue of [client.queue(`${tenant}.jobs`), client.queue(`${tenant}.more`)]) {
      const leased = await queue.receive({ max: queue.name.endsWith("jobs") ? 6 : 1 });
      leases.push(...leased.map(({ leaseId }) => ({ tenant, queue, leaseId, at: random.next() })));
    }
  }
  // The settles that arrive in one turn share an entry.
  await Promise.all(
    leases.sort((a, b) => a.at - b.at).map(({ tenant, queue, leaseId }) =>
      queue.settle([
        random.chance(0.8)
          ? { leaseId, operation: "ack", answer: mark(tenant) }
          : { leaseId, operation: "nack", reason: mark(tenant), delayMs: 3_600_000 },
      ])
    ),
  );
  // Each ack has a result, and messages that stay in transit to the full queues of both tenants.
  for (const tenant of TENANTS) {
    const steps = client.queue(`${tenant}.steps`);
    await steps.publish(mark(tenant));
    const { leaseId } = (await steps.receive())[0]!;
    const publish = [...TENANTS, random.pick(TENANTS)]
      .map((target) => ({ queue: `${target}.full`, body: mark(target) }));
    await steps.settle([{ leaseId, operation: "ack", answer: mark(tenant), publish }]);
  }
  // A topic of neither tenant routes one batch to both.
  await client.topics.create("shared");
  for (const routingKey of TENANTS) {
    await client.topic("shared").subscribe(`${routingKey}.full`, { routingKey });
  }
  await client.topic("shared").publishBatch(Array.from({ length: 2 * COPIES }, () => {
    const routingKey = random.pick(TENANTS);
    return { routingKey, body: mark(routingKey) };
  }));
  const filter = { name: mark(THEIRS), headers: { customer: mark(THEIRS) } };
  await client.topic(`${OURS}.events`).subscribe(`${THEIRS}.feed`, filter);
  // A member of their batch fans out to us. The copy has neither its ticket nor its key.
  await client.createQueue(`${THEIRS}.hub`, { feeds: [{ queue: `${OURS}.full` }] });
  const batch = await client.batches.create({ completion: { queue: `${THEIRS}.done`, body: "" } });
  await batch.add(`${THEIRS}.hub`, mark(OURS), { unique: mark(THEIRS) });
  return batch.ticket;
}

/** The messages, finished jobs and schedules of a queue, without what a restore changes. */
async function contentsOf(client: Client, name: string): Promise<unknown> {
  const queue = client.queue(name);
  const messages = await Array.fromAsync(queue.peek(), (one) => [one.text(), one.key, one.state]);
  if (name.endsWith(".dead")) return messages;
  const jobs = [];
  for (const state of ["completed", "retrying", "scheduled"] as const) {
    for await (const { id } of queue.jobs({ state })) {
      const { result, error, progress } = await client.job(id);
      jobs.push({ state, result, error, progress });
    }
  }
  return { messages, jobs, schedules: (await queue.schedules.list()).map(({ id }) => id) };
}

for (const seed of [1, 2]) {
  Deno.test(`a partial backup has no data of another tenant, and restores whole (seed ${seed})`, () =>
    withDirectory(async (directory) => {
      const random = new Random(seed);
      const [all, ours] = [`${directory}/all`, `${directory}/ours`];
      const selection = ["--queue", `${OURS}.*`, "--queue", `topic:${OURS}.*`];
      const secrets: string[] = [THEIRS];
      let revokedHash = "";
      await withNode(async (call, server) => {
        await using admin = await connect(server);
        const { token: adminToken } = await admin.users.add("root", ["admin"]);
        const tokenFile = `${directory}/token`;
        Deno.writeTextFileSync(tokenFile, adminToken, { mode: 0o600 });
        revokedHash = hashToken((await admin.users.add("removed", ["monitor"])).token);
        await admin.users.remove("removed");
        await using clients = new AsyncDisposableStack();
        for (const tenant of TENANTS) {
          const { token } = await admin.users.add(`${tenant}-user`, ["admin"], { sqs: true });
          const passwordHash = hashPassword(tenant, new Uint8Array(4));
          await admin.users.setPassword(`${tenant}-login`, passwordHash, { create: true });
          secrets.push(token, hashToken(token), passwordHash);
          await admin.policies.set(`${tenant}-policy`, { pattern: `${tenant}.*` });
          const client = clients.use(await connect(server, { token, name: `${tenant}-client` }));
          await client.createQueue(`${tenant}.feed`);
          await setUp(client, tenant, random);
        }
        secrets.push((await mingle(admin, random)).slice(0, 32));
        for (const words of [[all], [ours, ...selection]]) {
          assertEquals((await call(["backup", ...words, "--token-file", tokenFile])).stderr, []);
        }
      }, { shards: 1 });

      const [allText, ourText] = [all, ours].map((path) => textOf(Deno.readFileSync(path)));
      for (const secret of secrets) {
        assert(allText!.includes(secret), `the search finds ${secret} in a full backup`);
        const at = ourText!.indexOf(secret);
        assertEquals(at, -1, JSON.stringify(ourText!.slice(Math.max(0, at - 100), at + 100)));
      }
      assertEquals(ourText!.includes(revokedHash), false);
      const backup = await BackupReader.open([Deno.readFileSync(ours)], ours);
      const policies = backup.machines[0]!.catalog!.policies.list();
      assertEquals(policies.map(({ name }) => name), [`${OURS}-policy`]);

      // The same queues from the full backup show what a whole restore is.
      const restored: Record<string, unknown>[] = [];
      for (const path of [all, ours]) {
        await withNode(async (call, server) => {
          const copy = ["--queue", `${OURS}.jobs`, "--as", "copy"];
          for (const choice of [selection, copy]) {
            const { code, stderr } = await call(["restore", path, ...choice]);
            assertEquals(code, 0, stderr.join("\n"));
          }
          await using client = await connect(server);
          const contents: Record<string, unknown> = {};
          for (const { name } of await client.queues()) {
            contents[name] = await contentsOf(client, name);
          }
          assert((await client.queue(`${OURS}.full`).info()).ready > COPIES * 0.9);
          contents.subscriptions = await client.topic(`${OURS}.events`).subscriptions();
          restored.push(contents);
        }, { shards: 1 });
      }
      assertEquals(restored[1], restored[0]);
    }));
}
