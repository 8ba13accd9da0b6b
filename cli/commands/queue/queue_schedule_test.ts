import { assert, assertEquals, assertMatch } from "@std/assert";
import { flowmq, withDirectory, withNode } from "../../_testing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

Deno.test("--file converts text with a byte order mark, and keeps binary data", () =>
  withDirectory((directory) =>
    withNode(async (call) => {
      const sizeOf = async (...bytes: number[]): Promise<number> => {
        await Deno.writeFile(`${directory}/body`, Uint8Array.from(bytes));
        const added = await call(`queue schedule add q --every 1h --file ${directory}/body --json`);
        return JSON.parse(added.stdout).bodyBytes;
      };
      await call("queue add q");
      assertEquals(await sizeOf(0xef, 0xbb, 0xbf, 0x31), 1);
      assertEquals(await sizeOf(0xff, 0xfe, 0x7b, 0, 0x7d, 0), 2);
      assertEquals(await sizeOf(0x89, 0, 0xff), 3);
    })
  ));

Deno.test("flowmq queue schedule creates, lists, pauses, resumes and removes schedules", async () => {
  await withNode(async (call) => {
    await call("queue add reports");
    const cron = ["--cron", "0 6 * * 1-5", "--tz", "Europe/Berlin", "--id", "daily"];
    const add = ["queue", "schedule", "add", "reports", ...cron, "--body", "sales"];
    const made = await call(add);
    assertMatch(
      made.stdout,
      /^schedule daily of queue reports created: 0 6 \* \* 1-5 \(Europe\/Berlin\), due \d{4}-\d\d-\d\d 0[45]:00:00Z, .*, …\n$/,
    );
    assertMatch((await call(add)).stdout, /already exists/);
    const other = await call([...add.slice(0, -1), "more"]);
    assertEquals(other.code, ExitCode.refused);
    assertMatch(other.stderr.join(), /schedule "daily" already exists.*queue schedule rm/);

    const list = async () => JSON.parse((await call("queue schedule ls reports --json")).stdout);
    const { nextAt, lastAt, ...daily } = await list();
    assertEquals(daily, {
      queue: "reports",
      id: "daily",
      cron: "0 6 * * 1-5",
      timeZone: "Europe/Berlin",
      bodyBytes: 5,
      paused: false,
      fired: 0,
    });
    assert(Date.parse(nextAt) > Date.now() && lastAt === null);
    assertMatch((await call("queue schedule ls reports")).stdout, /daily +0 6 .*Z, in \d/);

    const paused = await call("queue schedule pause reports daily");
    assertEquals(paused.stdout, "schedule daily of queue reports: paused\n");
    assertEquals((await list()).paused, true);
    assertMatch((await call("queue schedule resume reports daily")).stdout, /next \d{4}-/);
    assertEquals((await call("queue schedule rm reports daily")).code, ExitCode.ok);
    const gone = await call("queue schedule rm reports daily");
    assertEquals(gone.code, ExitCode.notFound);
    assertEquals(gone.stderr, ['flowmq: schedule "daily" not found']);
    assertMatch((await call("queue schedule ls reports")).stderr.join(), /has no schedules/);
  });
});

Deno.test("flowmq queue schedule add --replace updates an existing schedule", async () => {
  await withNode(async (call) => {
    await call("queue add index");
    const add = "queue schedule add index --id often --every 1h --replace";
    assertMatch((await call(add)).stdout, / created: every 1 h, /);
    const unique = "--delay 5s --unique u --unique-until delivery";
    assertMatch((await call(`${add} ${unique}`)).stdout, / is up to date: every 1 h, /);
    const { delayMs, unique: text, uniqueUntil } = JSON.parse(
      (await call("queue schedule ls index --json")).stdout,
    );
    assertEquals([delayMs, text, uniqueUntil], [5_000, "u", "delivery"]);
    const shown = (await call("queue schedule ls index")).stdout;
    assertMatch(shown, /often +every 1 h, delay 5.00 s, deduplication key u until delivery /);
    const nameless = await call("queue schedule add index --every 1h --replace");
    assertMatch(nameless.stderr.join(), /--replace needs --id/);
  });
});

Deno.test("flowmq queue schedule rejects invalid arguments with a reason", async () => {
  await withNode(async (call) => {
    await call("queue add reports");
    const add = (...flags: string[]) => call(["queue", "schedule", "add", "reports", ...flags]);
    const cases = [
      [
        ["--cron", "61 * * * *"],
        /cannot read the cron expression "61 \* \* \* \*": "61" is not a valid minute/,
      ],
      [["--cron", "@daily", "--tz", "Mars"], /unknown time zone "Mars": expected a name/],
      [["--cron", "@daily", "--tz", "BST"], /ambiguous time zone "BST": .*Europe\/London/],
      [["--every", "1h", "--tz", "Asia/Tokyo"], /--tz needs --cron/],
      [["--cron", "0 0 30 2 *"], /the schedule has no future due time/],
      [["--every", "10ms"], /expected 1000ms or more/],
      [["--cron", "@daily", "--every", "1h"], /either --cron EXPRESSION or --every DURATION/],
      [[], /either --cron EXPRESSION or --every DURATION/],
      [["--every", "1h", "--body", "x", "--file", "y"], /--body and --file are mutually exclusive/],
      [
        ["--every", "1h", "--body", "x".repeat(65_536)],
        /must be at most 65535 bytes with key and headers/,
      ],
    ] as const;
    for (const [flags, message] of cases) {
      const { code, stderr } = await add(...flags);
      assert(code === ExitCode.refused || code === ExitCode.usage, String(code));
      assertMatch(stderr.join(), message);
    }
    const nowhere = await call("queue schedule add nowhere --every 1h");
    assertEquals(nowhere.code, ExitCode.notFound);
    assertMatch(nowhere.stderr.join(), /queue "nowhere" not found/);
    assertMatch((await flowmq(["queue", "schedule"])).stdout, /queue schedule pause/);
    const typo = await flowmq(["queue", "schedule", "ad"]);
    assertMatch(typo.stderr.join(), /did you mean flowmq queue schedule add\?/);
  });
});

Deno.test("flowmq queue schedule add accepts other schedulers' syntax, and prints its interpretation", async () => {
  await withNode(async (call) => {
    await call("queue add jobs");
    const cases = [
      ["0 12 ? * MON", / 0 12 \* \* MON \(UTC\), due /],
      ["cron(0 10 * * ? *)", / 0 10 \* \* \* \(UTC\), due .* 10:00:00Z, .* 10:00:00Z, /],
      ["CRON_TZ=Asia/Tokyo 0 9 * * monday", / 0 9 \* \* 1 \(Asia\/Tokyo\), due .* 00:00:00Z, /],
      ["@every 90m", / every 1 h 30 min, due /],
    ] as const;
    for (const [cron, shown] of cases) {
      assertMatch((await call(["queue", "schedule", "add", "jobs", "--cron", cron])).stdout, shown);
    }
  });
});

Deno.test("flowmq queue schedule add returns an identical schedule", async () => {
  await withNode(async (call) => {
    await call("queue add pings");
    const add = "queue schedule add pings --every 1h --body ping";
    const { id } = JSON.parse((await call(`${add} --json`)).stdout);
    assertMatch((await call(add)).stdout, RegExp(`^schedule ${id} of queue pings already exists`));
    assertMatch((await call(`${add}s`)).stdout, / created: /);
  });
});

Deno.test("a consumer receives scheduled messages, each with its due time", async () => {
  await withNode(async (call, _server, cluster) => {
    await call("queue add beats");
    await call("queue schedule add beats --every 10s --id beat --body boom --key k -H a:b");
    await cluster.advance(20_000);
    const { stdout } = await call("sub beats --count 2 --json");
    const messages = stdout.trim().split("\n").map((line) => JSON.parse(line));
    const dueMs = messages.map(({ body, key, headers }) => {
      assertEquals([body, key, headers["a"]], ["boom", "k", "b"]);
      assertEquals(headers["flowmq-schedule"], "beat");
      return Date.parse(headers["flowmq-schedule-due-at"]);
    });
    assertEquals(dueMs[1]! - dueMs[0]!, 10_000);
    await call("queue schedule rm beats beat");
    await call("queue purge beats");
    await call("queue schedule add beats --every 10s --id tick --ttl 1h --priority 4");
    await cluster.advance(10_000);
    const { stdout: options } = await call("sub beats --count 1 --json");
    assertEquals(JSON.parse(options).options, { ttlMs: 3_600_000, priority: 4 });
    const [tick] = (await call("queue schedule ls beats --json")).stdout.trim().split("\n");
    assertEquals([JSON.parse(tick!).ttlMs, JSON.parse(tick!).priority], [3_600_000, 4]);
  });
});

Deno.test("a file that is too large for a schedule is rejected with its size and the limit", async () => {
  await withDirectory(async (directory) => {
    const file = `${directory}/large`;
    await Deno.writeFile(file, new Uint8Array(300_000));
    await withNode(async (call) => {
      await call("queue add q");
      const { code, stderr } = await call(`queue schedule add q --every 1h --file ${file}`);
      assertEquals(code, ExitCode.refused);
      assertMatch(
        stderr.join(),
        /has 300,000 bytes, but a scheduled message is limited to 65,535 /,
      );
    });
  });
});
