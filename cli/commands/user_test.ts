import { assertEquals, assertMatch } from "@std/assert";
import { coreOf } from "../../client/internal.ts";
import { withNode } from "../_testing.ts";
import { ExitCode } from "../terminal/exit_codes.ts";

Deno.test("creating the first user enables authentication and authorization", () =>
  withNode(async (call) => {
    const refused = await call("user add shop --allow publish=orders");
    assertEquals(refused.code, ExitCode.refused);
    assertMatch(refused.stderr[0]!, /^flowmq: the first user must have the admin permission/);

    const admin = (await call("user add ann --allow admin")).stdout.trim();
    assertMatch(admin, /^fmq_[\w-]{43}$/);
    const stranger = await call("queue ls");
    assertEquals(stranger.code, ExitCode.refused);
    assertMatch(stranger.stderr[0]!, /--token-file/);

    const as = (token: string, command: string) => call(`${command} FLOWMQ_TOKEN=${token}`);
    const added = await as(admin, "user add shop --allow publish=orders.*,monitor=mails --json");
    const { token: shop, tokens: [{ id }] } = JSON.parse(added.stdout);
    assertEquals((await as(shop, "pub orders.new hello")).code, ExitCode.ok);
    const { code, stderr } = await as(shop, "sub orders.new --count 1");
    assertEquals(code, ExitCode.refused);
    assertMatch(stderr[0]!, /permission consume/);

    const edited = await as(admin, "user edit shop --allow consume=orders.*");
    assertMatch(edited.stderr.join(), /so it removed: .*publish=orders\.\*/);
    assertMatch((await as(shop, "sub orders.new --count 1")).stdout, /hello/);
    assertMatch((await as(admin, "user ls")).stdout, /^shop +consume=orders\.\* +1$/m);
    assertMatch((await as(admin, "token ls shop")).stdout, new RegExp(`^${id} +- .* never$`, "m"));

    await as(admin, "token add shop --label till --ends 90d");
    assertEquals((await as(admin, `token rm shop ${id}`)).code, ExitCode.ok);
    assertEquals((await as(shop, "queue ls")).code, ExitCode.refused);
    assertEquals((await as(admin, `token rm shop ${id}`)).code, ExitCode.notFound);
    const unknown = await as(admin, "token rm shop zz");
    assertEquals(unknown.code, ExitCode.notFound);
    // Neither the argument, which may be a secret, nor its hash is shown.
    assertMatch(unknown.stderr.join(), /^flowmq: user shop has no such token: [a-y, ]+$/);
    assertEquals((await as(admin, "user rm shop")).code, ExitCode.ok);
    assertEquals((await as(admin, "token ls shop")).code, ExitCode.notFound);
  }));

Deno.test("an SQS key is printed as AWS environment variables, and listed by its id", () =>
  withNode(async (call) => {
    const as = `FLOWMQ_TOKEN=${(await call("user add ann --allow admin")).stdout.trim()}`;
    assertMatch((await call(`user ls ${as}`)).stdout, /tokens\nann +admin +1\n$/);
    const key = (await call(`token add ann --sqs ${as}`)).stdout;
    const [, id, secret] = /^AWS_ACCESS_KEY_ID=(\w{20})\nAWS_SECRET_ACCESS_KEY=(fmq_\S+)\n$/.exec(
      key,
    )!;
    assertMatch((await call(`user ls ${as}`)).stdout, new RegExp(`^ann +admin +2 +${id}$`, "m"));
    assertMatch((await call(`token ls ann ${as}`)).stdout, new RegExp(`never +${id}$`, "m"));
    const listed = await call(`user ls --json ${as}`);
    assertEquals(JSON.parse(listed.stdout).tokens[1].accessKeyId, id);
    assertEquals(listed.stdout.includes(secret!), false);

    const made = await call(`user add shop --allow publish=orders --sqs --json ${as}`);
    const { accessKeyId, secretAccessKey, token, tokens } = JSON.parse(made.stdout);
    assertEquals([accessKeyId, secretAccessKey], [tokens[0].accessKeyId, token]);
  }));

Deno.test("every change that leaves the cluster without a permanent admin causes a warning", () =>
  withNode(async (call) => {
    const warningCount = (outcome: { readonly stderr: string[] }) =>
      outcome.stderr.filter((line) => /users can no longer be managed/.test(line)).length;
    const first = await call("user add boss --allow admin --ends 90d --json");
    const boss = `FLOWMQ_TOKEN=${JSON.parse(first.stdout).token}`;
    assertEquals(warningCount(first), 1);
    const ann = await call(`user add ann --allow admin --json ${boss}`);
    const { tokens: [{ id }] } = JSON.parse(ann.stdout);
    assertEquals(warningCount(ann), 0);
    assertEquals(warningCount(await call(`token add ann --ends 1h ${boss}`)), 0);
    assertEquals(warningCount(await call(`token rm ann ${id} ${boss}`)), 1);
    assertEquals(warningCount(await call(`token add ann ${boss}`)), 0);
    assertEquals(warningCount(await call(`user edit ann --allow monitor ${boss}`)), 1);
    assertEquals(warningCount(await call(`user edit ann --allow admin ${boss}`)), 0);
    assertEquals(warningCount(await call(`user rm ann ${boss}`)), 1);
    assertMatch((await call(`user rm boss ${boss}`)).stderr.join(), /boss is the only admin/);
  }));

Deno.test("flowmq cluster status warns only admins that their last token expires soon", () =>
  withNode(async (call) => {
    const status = async (token: string) => {
      const { code, stdout } = await call(`cluster status FLOWMQ_TOKEN=${token}`);
      assertEquals(code, ExitCode.ok);
      return /^Every admin token expires: after .*,/m.test(stdout);
    };
    const boss = (await call("user add boss --allow admin --ends 29d")).stdout.trim();
    const watch = (await call(`user add watch --allow monitor FLOWMQ_TOKEN=${boss}`)).stdout.trim();
    assertEquals([await status(boss), await status(watch)], [true, false]);
    await call(`token add boss --ends 31d FLOWMQ_TOKEN=${boss}`);
    assertEquals(await status(boss), false);
  }));

Deno.test("flowmq cluster status fails when the renewal of the last admin token is overdue", () =>
  withNode(async (call) => {
    const token = (await call("user add boss --allow admin --ends 16d")).stdout.trim();
    const { now } = Date;
    const codeAfter = async (days: number) => {
      Date.now = () => now() + days * 86_400_000;
      return (await call(`cluster status FLOWMQ_TOKEN=${token}`).finally(() => Date.now = now))
        .code;
    };
    assertEquals([await codeAfter(13), await codeAfter(15)], [ExitCode.ok, ExitCode.failed]);
  }));

Deno.test("expired tokens do not block a rotation, and valid ones are never evicted", () =>
  withNode(async (call, _server, cluster) => {
    const token = (await call("user add boss --allow admin")).stdout.trim();
    await using client = await cluster.connect(1, "test", { token });
    const add = async (endsAt: number) => (await client.users.addToken("boss", { endsAt })).user;
    const nowMs = coreOf(client).runtime.clock.now();
    await add(nowMs + 1_000);
    for (let i = 0; i < 14; i++) await add(nowMs + 86_400_000);
    await cluster.advance(2_000);
    const { tokens } = await add(nowMs + 86_400_000);
    assertEquals(
      [tokens.length, tokens.some((one) => one.endsAtMs === nowMs + 1_000)],
      [16, false],
    );
    const { code, stderr } = await call(`token add boss FLOWMQ_TOKEN=${token}`);
    assertEquals(code, ExitCode.refused);
    assertMatch(stderr.join(), /at most 16 tokens.*flowmq token rm boss/);
  }));
