/**
 * Runs deploy/backup/backup-to-s3.sh against `rclone serve s3`, and injects faults through
 * `shims/`.
 *
 * @module
 */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { type Client, ErrorCode, FlowMQError } from "../../mod.ts";
import { TestCluster } from "../cluster/test_cluster.ts";
import { ownHost } from "../loopback.ts";
import { repositoryRoot } from "../paths.ts";
import { get, httpAddressOf, type RecipeCluster } from "./recipe_cluster.ts";

const SCRIPT = `${repositoryRoot}deploy/backup/backup-to-s3.sh`;
const FOLDER = "s3:bucket/flowmq";

export async function testS3Backups(cluster: RecipeCluster): Promise<void> {
  const { test, admin, adminToken } = cluster;
  const { token } = await admin.users.add("backups", ["backup"]);
  const address = `${ownHost()}:9000`;
  const variables = [
    `PATH=${repositoryRoot}tests/recipes/shims:$PATH`,
    `FLOWMQ_TOKEN=${token}`,
    "RCLONE_CONFIG=/dev/null RCLONE_RETRIES=1 RCLONE_LOW_LEVEL_RETRIES=1",
    "RCLONE_CONFIG_S3_TYPE=s3 RCLONE_CONFIG_S3_PROVIDER=Rclone RCLONE_CONFIG_S3_ENV_AUTH=false",
    `RCLONE_CONFIG_S3_ENDPOINT=http://${address} RCLONE_CONFIG_S3_NO_CHECK_BUCKET=true`,
    "RCLONE_CONFIG_S3_ACCESS_KEY_ID=key RCLONE_CONFIG_S3_SECRET_ACCESS_KEY=secret",
  ];
  const withVariables = (line: string) => `export ${variables.join(" ")}; ${line}`;
  const output = async (line: string) => (await test.shell.output(withVariables(line), 120)).trim();
  const list = async () => (await output(`rclone lsf ${FOLDER}`)).split("\n").sort();
  const backUp = async (keep: number, faults = "") =>
    (await output(`${faults} ${SCRIPT} ${FOLDER} ${keep}`)).slice(FOLDER.length + 1);

  await Deno.mkdir(`${test.directory}/s3/bucket`, { recursive: true });
  await using server = test.shell.start(
    `exec conda/bin/rclone serve s3 --config /dev/null --addr ${address} --auth-key key,secret s3 2>&1`,
  );
  await server.printed(/Starting s3 server/);
  // Random bodies of 6 MiB in all, which rclone uploads in two parts.
  const bodies = Array.from({ length: 96 }, () => crypto.getRandomValues(new Uint8Array(65_536)));
  await admin.queue("photos").publishBatch(bodies.map((body) => ({ body })));

  assertEquals(await lastBackupTime(cluster), 0);
  const good = await backUp(1);
  assertEquals(await list(), [good]);
  const goodAt = await lastBackupTime(cluster);
  assert(goodAt > 0);

  const faults = [
    `DURING_UPLOAD='kill -KILL $(cat flowmq.pid)'`,
    // The test's shell has its own process group.
    "DURING_UPLOAD='kill -KILL 0'",
    "RCLONE_CONFIG_S3_SECRET_ACCESS_KEY=wrong",
    "BEFORE_RENAME='export RCLONE_CONFIG_S3_SECRET_ACCESS_KEY=wrong'",
    `BEFORE_RENAME='conda/bin/rclone deletefile "$2"'`,
    "FLOWMQ_TOKEN=revoked",
  ];
  for (const fault of faults) {
    const { code } = await test.shell.run(withVariables(`${fault} ${SCRIPT} ${FOLDER} 1`), 120);
    assert(code !== 0, fault);
    assertEquals((await list()).filter((name) => name.endsWith(".backup")), [good], fault);
    assertEquals(await lastBackupTime(cluster), goodAt, fault);
  }
  const { stderr } = await test.shell.run(withVariables(`${SCRIPT} ${FOLDER} 0`));
  assertMatch(stderr, /KEEP is "0"/);

  // Retention spares other files, recent uploads, and the new backup despite a later name.
  const [recent] = (await list()).filter((name) => name !== good);
  const future = "flowmq-29990101T000000Z-00000000.backup";
  const stale = "flowmq-20200101T000000Z-00000000.backup.unfinished";
  await output(
    [future, stale, "notes.txt"]
      .map((name) => `rclone touch -t 200101 ${FOLDER}/${name}`).join(" && "),
  );
  const kept = await backUp(1);
  assertEquals(await list(), [recent!, kept, future, "notes.txt"].sort());
  assert(await lastBackupTime(cluster) > goodAt);
  await output(`rclone deletefile ${FOLDER}/${future}`);

  // A second run starts and ends while the first one uploads.
  bodies.push(new Uint8Array([1, 2, 3]));
  await admin.queue("photos").publish(bodies.at(-1)!);
  const outer = await backUp(2, `DURING_UPLOAD='${SCRIPT} ${FOLDER} 2 > inner'`);
  const inner = (await output("cat inner")).slice(FOLDER.length + 1);
  assertEquals(await list(), [recent!, outer, inner, "notes.txt"].sort());

  await using empty = await TestCluster.startOnSockets();
  const restore = `rclone cat ${FOLDER}/${outer} | flowmq restore - --server`;
  await output(`unset FLOWMQ_TOKEN; ${restore} ${empty.server()}`);
  await using restored = await empty.connect(1, "restored", { token: adminToken });
  const messages = await Array.fromAsync(restored.queue("photos").peek());
  assertEquals(await digest(messages.map(({ body }) => body)), await digest(bodies));

  const denied = await test.shell.run(withVariables(`${restore} "$FLOWMQ_SERVER" --replace`));
  assertMatch(denied.stderr, /needs? .*admin|admin.* permission/);
  await assertOnlyBacksUp(await test.connect("backups", { token }));
}

async function digest(bodies: readonly Uint8Array[]): Promise<Uint8Array[]> {
  const digests = bodies.map((body) => crypto.subtle.digest("SHA-256", new Uint8Array(body)));
  return (await Promise.all(digests)).map((one) => new Uint8Array(one));
}

/** The newest value of any node, because a follower may lag. 0 before the first backup. */
async function lastBackupTime({ test, adminToken }: RecipeCluster): Promise<number> {
  const times = test.cluster.nodes.map(async (node) => {
    const [status, text] = await get(
      `http://${httpAddressOf(node)}/metrics`,
      `Bearer ${adminToken}`,
    );
    assertEquals(status, 200);
    return Number(/^flowmq_last_backup_timestamp_seconds\S* (\S+)/m.exec(text)?.[1] ?? 0);
  });
  return Math.max(...await Promise.all(times));
}

async function assertOnlyBacksUp(client: Client): Promise<void> {
  const queue = client.queue("photos");
  const operations = [
    () => queue.publish("hello"),
    () => queue.receive(),
    () => Array.fromAsync(queue.peek()),
    () => queue.purge(),
    () => queue.pause(),
    () => client.deleteQueue("photos"),
    () => client.createQueue("other"),
    () => client.topics.create("other"),
    () => client.users.list(),
    () => client.users.addToken("backups"),
    () => client.users.add("other", ["admin"]),
    () => client.cluster.drainNode(1),
  ];
  for (const operation of operations) {
    const { code } = await assertRejects(operation, FlowMQError, undefined, `${operation}`);
    assertEquals(code, ErrorCode.permissionDenied, `${operation}`);
  }
}
