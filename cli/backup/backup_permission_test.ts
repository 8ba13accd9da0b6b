import { assertEquals, assertMatch } from "@std/assert";
import { BackupReader } from "../../server/broker/backup/backup_reader.ts";
import { connect } from "../../mod.ts";
import { passwordOf } from "../../format/users.ts";
import { hashPassword } from "../../lib/wire/format/password_hash.ts";
import { withDirectory, withNode } from "../_testing.ts";
import { ExitCode } from "../terminal/exit_codes.ts";

async function secretsIn(path: string): Promise<string[]> {
  const { machines } = await BackupReader.open([Deno.readFileSync(path)], "a backup");
  return machines.flatMap(({ access }) => access.listWithSecrets())
    .flatMap(({ tokens }) => tokens.flatMap(({ secret }) => secret ?? []));
}

Deno.test("the backup permission takes a backup with passwords, but without SQS keys", () =>
  withDirectory(async (directory) => {
    const passwordHash = hashPassword("of shop", new Uint8Array(4));
    let adminKey = "";
    await withNode(async (call, server) => {
      await using client = await connect(server);
      await client.queue("jobs").publish("one");
      adminKey = (await client.users.add("ann", ["admin"], { sqs: true })).token;
      await client.users.setPassword("shop", passwordHash, { create: true });
      const { token } = await client.users.add("cron", ["backup"]);
      const { code, stderr } = await call(["backup", `${directory}/cron`, `FLOWMQ_TOKEN=${token}`]);
      assertEquals([code, stderr.length], [ExitCode.ok, 1]);
      assertMatch(stderr[0]!, /lacks 1 SQS key/);
      assertEquals(await secretsIn(`${directory}/cron`), []);
      await call(["backup", `${directory}/ann`, `FLOWMQ_TOKEN=${adminKey}`]);
      assertEquals(await secretsIn(`${directory}/ann`), [adminKey]);
      const listed = await call(["token", "ls", "shop", "--json", `FLOWMQ_TOKEN=${adminKey}`]);
      assertEquals(JSON.parse(listed.stdout).isPassword, true);
      assertEquals(listed.stdout.includes(passwordHash.slice(-20)), false);
    });
    await withNode(async (call, server) => {
      assertEquals((await call(["restore", `${directory}/cron`])).code, ExitCode.ok);
      await using client = await connect(server, { token: adminKey });
      const [ann, , shop] = await client.users.list();
      assertEquals(ann!.tokens.map(({ accessKeyId }) => accessKeyId), [undefined]);
      assertEquals(passwordOf(shop)?.passwordHash, passwordHash);
      assertEquals((await client.queue("jobs").info()).ready, 1);
    });
  }));
