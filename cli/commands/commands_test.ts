import { assert, assertEquals, assertMatch } from "@std/assert";
import { fastTerminal, flowmq, withDirectory, withNode } from "../_testing.ts";
import { flagForm } from "../flags/arguments.ts";
import { generalHelp } from "../flags/help.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { MemoryTerminal } from "../terminal/_memory_terminal.ts";
import { freePort } from "../local_cluster/ports.ts";

Deno.test("flowmq without a command, and --help, start with the quick start and fit in 40 lines", async () => {
  const { commandSections } = await import("./mod.ts");
  for (const words of [[], ["--help"], ["-h"], ["help"]]) {
    const { code, stdout } = await flowmq(words);
    assertEquals([code, stdout.split("\n")[2]], [ExitCode.ok, "Quick start"]);
    for (const { name } of commandSections) assertMatch(stdout, new RegExp(`^ {2}${name} `, "m"));
  }
  const style = { columns: 80, paint: new MemoryTerminal().stdout.paint };
  assert(generalHelp(commandSections, "0.0.0", style).length <= 40);
});

Deno.test("flowmq help GROUP lists the commands of a group, and hides no command's help", async () => {
  const { commands, commandSections } = await import("./mod.ts");
  for (const section of commandSections) {
    const { stdout } = await flowmq(["help", section.name]);
    const listed = Array.from(stdout.matchAll(/^ {2}(\S.*?) {2}/gm), ([, name]) => name);
    assertEquals(listed, section.commands.map(({ name }) => name));
    assert(commands.every(({ name }) => name.split(" ")[0] !== section.name), section.name);
  }
});

Deno.test("the names that other job queues use get a hint", async () => {
  const hints = {
    "dashboard": "http://127.0.0.1:7401/",
    "queue add q --attempts 3": "use --max-deliveries N",
    "pub q x --attempts 3": "flowmq queue edit QUEUE --max-deliveries N",
    "queue add q --concurrency 3": "use --max-concurrency N",
  };
  for (const [line, hint] of Object.entries(hints)) {
    const { code, stderr } = await flowmq(line.split(" "));
    assertEquals(code, ExitCode.usage);
    assert(stderr.join().includes(hint), stderr.join());
  }
});

Deno.test("flowmq help --all lists every visible command once, under its section's heading", async () => {
  const { commands, commandSections } = await import("./mod.ts");
  const blocks = (await flowmq(["help", "--all"])).stdout.split("\n\n");
  const listed = commandSections.flatMap(({ title }) => {
    const block = blocks.find((block) => block.startsWith(`${title}\n`));
    assert(block !== undefined, title);
    return Array.from(block!.matchAll(/^ {2}(\S.*?) {2}/gm), ([, name]) => name);
  });
  assertEquals(listed, commands.filter(({ hidden }) => !hidden).map(({ name }) => name));
  assertEquals(new Set(listed).size, listed.length);
});

Deno.test("every command's help explains its arguments and flags, and has an example", async () => {
  const { commands } = await import("./mod.ts");
  for (const command of commands) {
    const { code, stdout } = await flowmq([...command.name.split(" "), "--help"]);
    assertEquals(code, ExitCode.ok);
    assert(Object.keys(command.examples).length > 0);
    assert(stdout.includes(`flowmq ${command.name}`));
    const words = stdout.replaceAll(/\s+/g, " ");
    for (const { name, help } of command.positionals) {
      assert(help.length > 0 && words.includes(` ${name} ${help}`), `${command.name}: ${name}`);
    }
    for (const [key, flag] of Object.entries(command.flags)) {
      const { variable } = flag;
      const explained = new RegExp(
        RegExp.escape(`${flagForm(key, flag)} ${flag.help}`) +
          (variable === undefined || flag.isSecret
            ? "(?! \\[[^\\]]*FLOWMQ_)"
            : ` \\[[^\\]]*${variable}\\]`),
      );
      assert(flag.help.length > 0);
      assertMatch(words, explained);
    }
    const tooWide = stdout.split("\n").filter((line) => line.length > 100);
    assertEquals(tooWide, []);
  }
});

Deno.test("help lists the queue settings for SQS and AMQP under their own heading", async () => {
  for (const command of ["add", "edit"]) {
    const blocks = (await flowmq(["queue", command, "--help"])).stdout.split("\n\n");
    const headingOf = (flag: string) =>
      blocks.find((block) => block.includes(`\n      ${flag} `))?.split("\n")[0];
    assertEquals(headingOf("--max-messages"), "Flags");
    assertEquals(headingOf("--max-ready"), "SQS and AMQP compatibility");
  }
});

Deno.test("flowmq help covers command groups and exit codes", async () => {
  assertMatch((await flowmq(["queue"])).stdout, /queue rm/);
  assertMatch((await flowmq(["queue", "--help"])).stdout, /queue rm/);
  assertMatch((await flowmq(["help", "queue", "add"])).stdout, /--partitions/);
  assertMatch((await flowmq(["help", "exit-codes"])).stdout, /^ {2}6 {4}The data directory/m);
});

Deno.test("an invalid command line prints one line and exits with 2", async () => {
  for (
    const [words, line] of [
      ["pbu x", 'unknown command "pbu"; did you mean flowmq pub?'],
      ["publish x", 'unknown command "publish"; did you mean flowmq pub?'],
      ["zebra", 'unknown command "zebra"; flowmq help --all lists them all'],
      ["queue list", 'unknown command "queue list"; did you mean flowmq queue ls?'],
      ["queue zebra", 'unknown command "queue zebra"; see flowmq queue --help'],
      [
        "--server a:1",
        "unknown flag --server before a command: the command comes first (see flowmq --help)",
      ],
      ["sub", "QUEUE is missing: flowmq sub QUEUE [flags] (see flowmq sub --help)"],
      ["pub q a --whole", '--whole reads stdin: omit BODY "a"'],
      ["pub q --whole --lines", "--lines and --whole are mutually exclusive"],
      ["pub q a --delay 2s --at 18:00", "--delay and --at are mutually exclusive"],
      ["sub q --nack a --reject b", "--nack and --reject are mutually exclusive"],
      ["sub q --delay 2s", "--delay needs --nack or --release"],
      ["pub q a --sequence 2", "--sequence needs --producer"],
      ["serve --cluster 1=a:1", "--cluster requires --node: set it to this node's ID, one of 1"],
      ["serve --cluster 1=a:1 --node 2", "--node 2 is not in --cluster, which lists 1"],
      [
        "bench --batch 2",
        "--batch needs a workload: " +
        "--workload publish, publish-consume, fan-in, drain, many-queues, failover",
      ],
    ] as const
  ) {
    await withDirectory(async (directory) => {
      const terminal = new MemoryTerminal({ variables: { FLOWMQ_DATA: directory } });
      const { code, stdout, stderr } = await flowmq(words.split(" "), terminal);
      assertEquals(stderr, [`flowmq: ${line}`]);
      assertEquals(stdout, "");
      assertEquals(code, ExitCode.usage);
    });
  }
});

Deno.test("flowmq version prints the version", async () => {
  assertMatch((await flowmq(["--version"])).stdout, /^flowmq \d+\.\d+\.\d+(-dev)? \(deno /);
  const { version } = JSON.parse((await flowmq(["version", "--json"])).stdout);
  assertMatch(version, /^\d+\.\d+\.\d+(-dev)?$/);
});

Deno.test("a command fails if no server responds", async () => {
  const { code, stderr } = await flowmq("queue ls -s 127.0.0.1:1 --timeout 50ms".split(" "));
  assertEquals(code, ExitCode.unreachable);
  assertEquals(stderr.length, 1);
  assertMatch(stderr[0]!, /no node responded at 127\.0\.0\.1:1 within 50\.0 ms/);
});

Deno.test("flowmq serve reports damaged data, not a conflict on the addresses that it just released", async () => {
  await withDirectory(async (directory) => {
    await withNode(async () => {}, { dataDirectory: directory });
    for (const name of ["configuration", "configuration.copy"]) {
      await Deno.writeTextFile(`${directory}/shard-0/${name}`, "nonsense");
    }
    const { code, stderr } = await flowmq([
      "serve",
      `--data=${directory}`,
      `--listen=127.0.0.1:${freePort()}`,
      `--peer=127.0.0.1:${freePort()}`,
    ]);
    assertMatch(stderr.join(), /^flowmq: corrupt file .*shard-0\/configuration: /);
    assertEquals(code, ExitCode.dataDirectory);
  });
});

Deno.test("flowmq serve keeps running when its stdout is closed", async () => {
  await withDirectory(async (directory) => {
    const server = `127.0.0.1:${freePort()}`;
    const terminal = new MemoryTerminal();
    terminal.stdout.isClosed = true;
    const words = [`--data=${directory}`, `--listen=${server}`, "--peer=127.0.0.1:0"];
    const serving = flowmq(["serve", ...words], terminal);
    assertEquals((await flowmq(["pub", "mail", "hello", "-s", server])).code, ExitCode.ok);
    terminal.interrupt();
    const { code, stderr } = await serving;
    assertEquals(code, ExitCode.ok);
    assertMatch(stderr.at(-1)!, /stopped/);
  });
});

Deno.test("flowmq serve reports an address that it cannot bind, and the flag to change", async () => {
  using taken = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  await withDirectory(async (directory) => {
    for (
      const [flag, address, reason] of [
        ["--listen", `127.0.0.1:${taken.addr.port}`, "it is in use by another program"],
        ["--peer", "192.0.2.1:17402", "it is not an address of this machine"],
      ] as const
    ) {
      const words = ["--listen", "--peer"].map((one) =>
        `${one}=${one === flag ? address : "127.0.0.1:0"}`
      );
      words.push("--insecure");
      const { code, stderr } = await flowmq(["serve", `--data=${directory}`, ...words]);
      assertEquals(code, ExitCode.addressInUse);
      assertEquals(stderr, [
        `flowmq: cannot listen on ${address} because ${reason}: choose another address with ` +
        `${flag}`,
      ]);
    }
  });
});

Deno.test("flowmq sub prints the messages that flowmq pub published", async () => {
  await withNode(async (call) => {
    assertEquals((await call("pub lines", "one\ntwo\r\n\nfour")).code, ExitCode.ok);
    assertEquals((await call("pub lines five")).code, ExitCode.ok);
    const got = await call("sub lines --count 5");
    assertEquals([got.code, got.stdout], [ExitCode.ok, "one\ntwo\n\nfour\nfive\n"]);
    assertEquals((await call("sub lines --no-wait")).stdout, "");
  });
});

Deno.test("flowmq pub --whole and flowmq sub --json preserve any bytes, the key and headers", async () => {
  await withNode(async (call) => {
    const bytes = Uint8Array.of(0, 10, 255, 13, 10);
    await call("pub files --whole --key k -H type:bin -Hn:2", bytes);
    await call("pub files text");
    const { stdout } = await call("sub files --json --no-wait");
    const [first, second] = stdout.trimEnd().split("\n").map((line) => JSON.parse(line));
    assertEquals(first.bodyBase64, btoa(String.fromCharCode(...bytes)));
    assertEquals(first.body, undefined);
    assertEquals([first.key, first.headers], ["k", { type: "bin", n: "2" }]);
    assertEquals(Object.keys(second), [
      "queue",
      "partition",
      "offset",
      "key",
      "headers",
      "options",
      "body",
      "deliveryCount",
      "publishedAt",
    ]);
    assertEquals(
      [second.queue, second.offset, second.body, second.key],
      ["files", 1, "text", null],
    );
    assertEquals(second.publishedAt, new Date(second.publishedAt).toISOString());
  });
});

Deno.test("flowmq pub sets message options, and flowmq sub --json shows them", async () => {
  await withNode(async (call) => {
    await call("pub jobs a --ttl 1h --priority 7 --unique u");
    const past = await call("pub jobs b --at 2001-02-03T04:05:06Z");
    assertMatch(
      past.stderr[0]!,
      /^--at 2001-02-03T04:05:06.000Z is in the past: the message is due immediately$/,
    );
    const { stdout } = await call("sub jobs --json --count 2 --lease 5m");
    const options = stdout.trimEnd().split("\n").map((line) => JSON.parse(line).options);
    assertEquals(options, [
      { ttlMs: 3_600_000, priority: 7, unique: "u" },
      { atMs: Date.UTC(2001, 1, 3, 4, 5, 6) },
    ]);
  });
});

Deno.test("flowmq pub --unique deduplicates until the message is acked", async () => {
  await withNode(async (call) => {
    const place = async () => {
      const { stdout } = await call("pub jobs nightly --unique nightly --json");
      const { offset, duplicate } = JSON.parse(stdout);
      return [offset, duplicate];
    };
    assertEquals(await place(), [0, false]);
    assertEquals(await place(), [0, true]);
    const duplicateRun = await call("pub jobs nightly --unique nightly");
    assertMatch(duplicateRun.stderr[0]!, /per second, already stored$/);
    assertEquals((await call("sub jobs --no-wait")).stdout, "nightly\n");
    assertEquals(await place(), [3, false]);
  });
});

Deno.test("flowmq pub --producer is idempotent across reruns", async () => {
  await withNode(async (call) => {
    const lines = ["zero", "one", "two", "three"];
    const run = (count: number) =>
      call("pub orders --producer p --sequence 0", lines.slice(0, count).join("\n"));
    assertMatch((await run(2)).stderr[0]!, /^2 messages confirmed by queue orders: .* per second$/);
    assertMatch((await run(4)).stderr[0]!, /4 messages confirmed .*, 2 of them already stored$/);
    const next = await call("pub orders four --producer p --json");
    assertEquals(JSON.parse(next.stdout).sequence, 4);
    const again = await call("pub orders two --producer p --sequence 2 --json");
    assertEquals(JSON.parse(again.stdout), { message: 1, queue: "orders", sequence: 2 });
    assertEquals((await call("sub orders --no-wait")).stdout, [...lines, "four", ""].join("\n"));
    const gap = await call("pub orders ten --producer p --sequence 10");
    assertMatch(gap.stderr[0]!, /must be the next number, 5, but is 10/);
    assertEquals(gap.code === ExitCode.ok, false);
  });
});

Deno.test("flowmq sub --nack requeues the messages that it prints", async () => {
  await withNode(async (call) => {
    await call("pub jobs a");
    assertEquals((await call("sub jobs --count 1 --nack busy --delay 300ms")).stdout, "a\n");
    const again = JSON.parse((await call("sub jobs --json --count 1")).stdout);
    assertEquals([again.body, again.deliveryCount >= 2], ["a", true]);
  });
});

Deno.test("flowmq sub --no-ack leaves every message in the queue", async () => {
  await withNode(async (call) => {
    await call("pub kept", "a\nb\nc");
    assertEquals((await call("sub kept --no-ack --no-wait")).stdout, "a\nb\nc\n");
    const some = await call("sub kept --no-ack --prefetch 2");
    assertEquals(some.stdout, "a\nb\n");
    assertMatch(some.stderr[0]!, /stopped after 2 messages/);
    const { stdout } = await call("sub kept --json --count 1");
    assertEquals(JSON.parse(stdout).deliveryCount, 3);
  });
});

Deno.test("flowmq sub --no-ack stops at the queue's concurrency limit", async () => {
  await withNode(async (call) => {
    await call("queue add few --max-concurrency 2");
    await call("pub few", "a\nb\nc\n");
    const { stdout, stderr } = await call("sub few --no-ack --no-wait");
    assertEquals(stdout, "a\nb\n");
    assertMatch(stderr.join(), /stopped after 2 messages/);
  });
});

Deno.test("flowmq sub --no-ack leases up to its limit, from any partition", async () => {
  await withNode(async (call) => {
    await call("queue add wide --partitions 4 --order fifo");
    await call("pub wide --key same", Array.from({ length: 30 }, (_, i) => i).join("\n"));
    const printed = async (flags: string) =>
      (await call(`sub wide --no-ack ${flags}`)).stdout.trim().split("\n").length;
    assertEquals(await printed("--count 10"), 10);
    assertEquals(await printed("--prefetch 10"), 10);
    assertEquals(await printed("--no-wait"), 30);
  });
});

Deno.test("flowmq sub acks the messages that it prints, with any prefetch", async () => {
  await withNode(async (call) => {
    await call("pub many", Array.from({ length: 2_000 }, (_, i) => i).join("\n"));
    assertEquals((await call("sub many --count 700")).stdout.trim().split("\n").length, 700);
    const rest = await call("sub many --no-wait --prefetch 5000");
    assertEquals(rest.stdout.trim().split("\n").length, 1_300);
    const report = JSON.parse((await call("queue info many --json")).stdout);
    assertEquals([report.acked, report.ready, report.leased], [2_000, 0, 0]);
  });
});

Deno.test("flowmq queue ls and info show delayed messages", async () => {
  await withNode(async (call) => {
    await call("pub mail later --delay 10m");
    const [titles, row] = (await call("queue ls")).stdout.split("\n");
    assertMatch(titles!, /ready +leased +delayed/);
    assertMatch(row!, /^mail +running +1 +30.0 s +0 +0 +1 /);
    assertMatch(
      (await call("queue info mail")).stdout,
      /^0 messages ready, 0 leased, 1 delayed, /m,
    );
  });
});

Deno.test("flowmq queue add and edit warn of more partitions than a rate limit can be split among", async () => {
  await withNode(async (call) => {
    const { stderr } = await call("queue add calls --rate 3 --partitions 4");
    assertMatch(stderr[0]!, /holds only on average, because each of the 4 partitions/);
    assertEquals((await call("queue edit calls --rate 4")).stderr, []);
    assertEquals((await call("queue add slow --rate 5/m")).stderr, []);
  });
});

Deno.test("flowmq msg rm expands a range of offsets that the shell has not", async () => {
  await withNode(async (call) => {
    for (const body of ["a", "b", "c"]) await call(`pub mail ${body}`);
    assertEquals(
      (await call("msg rm mail/0/{1..2}")).stdout,
      "removed mail/0/1\nremoved mail/0/2\n",
    );
    assertEquals((await call("msg rm mail/0/{2..1}")).code, ExitCode.usage);
  });
});

Deno.test("flowmq msg rm removes a message, and is idempotent", async () => {
  await withNode(async (call) => {
    const pub = await call("pub mail later --delay 1h");
    const [, id] = /^1 message confirmed as (\S+): /.exec(pub.stderr[0]!)!;
    assertEquals(id, "mail/0/0");
    assertEquals((await call(`msg rm ${id}`)).stdout, "removed mail/0/0\n");
    const again = await call(`msg rm ${id}`);
    assertEquals(
      [again.code, again.stdout],
      [
        ExitCode.ok,
        "mail/0/0 is no longer in the queue: it was acked, dead-lettered, expired, dropped or removed\n",
      ],
    );
    const json = await call(`msg rm ${id} --json`);
    assertEquals(JSON.parse(json.stdout), { id, removal: "gone" });
    const never = await call("msg rm mail/0/7");
    assertEquals(never.code, ExitCode.notFound);
    assertMatch(never.stderr[0]!, /message mail\/0\/7 not found: the next .* gets offset 1$/);
    assertEquals((await call("msg rm mail/1/0")).code, ExitCode.notFound);
    assertEquals((await call("msg rm nothing/0/0")).code, ExitCode.notFound);
    assertEquals((await call("msg rm mail")).code, ExitCode.usage);
    assertEquals(JSON.parse((await call("queue info mail --json")).stdout).purged, 1);
  });
});

Deno.test("flowmq pub --json prints a receipt for each message", async () => {
  await withNode(async (call) => {
    const { stdout } = await call("pub mail --json", "a\nb");
    const receipts = stdout.trim().split("\n").map((line) => JSON.parse(line));
    assertEquals(
      receipts.map(({ message, id, queue, partition, offset, duplicate }) => [
        message,
        id,
        queue,
        partition,
        offset,
        duplicate,
      ]),
      [[1, "mail/0/0", "mail", 0, 0, false], [2, "mail/0/1", "mail", 0, 1, false]],
    );
    assert(receipts.every(({ term, index }) => term > 0 && index > 0));
  });
});

Deno.test("flowmq pub --json publishes all lines even if stdout is closed", async () => {
  await withNode(async (call) => {
    const terminal = new MemoryTerminal({ stdin: "a\nb\nc" });
    terminal.stdout.isClosed = true;
    const { code, stderr } = await call("pub mail --json", terminal);
    assertEquals([code, stderr], [ExitCode.ok, []]);
    assertEquals((await call("sub mail --no-wait")).stdout, "a\nb\nc\n");
  });
});

Deno.test("flowmq pub exits after a failed message even if stdin stays open", async () => {
  await withNode(async (call) => {
    const stdin = new ReadableStream<Uint8Array>({
      start: (controller) => controller.enqueue(new TextEncoder().encode("a\n")),
    });
    const { code, stderr } = await call("pub mail --no-create", new MemoryTerminal({ stdin }));
    assertEquals(code, ExitCode.notFound);
    assertMatch(stderr[0]!, /^flowmq: line 1 was not confirmed: queue "mail" not found/);
  });
});

Deno.test("flowmq pub reports a stdin read error and the number of confirmed messages", async () => {
  await withNode(async (call) => {
    const unreadable = (...texts: string[]) => {
      const chunks = texts.map((text) => new TextEncoder().encode(text));
      const stdin = new ReadableStream<Uint8Array>({
        pull(controller) {
          const chunk = chunks.shift();
          if (chunk === undefined) {
            controller.error(new Deno.errors.IsADirectory("Is a directory (os error 21)"));
          } else controller.enqueue(chunk);
        },
      });
      return new MemoryTerminal({ stdin });
    };
    const why = "cannot read stdin: is a directory (os error 21)";
    const lines = await call("pub mail", unreadable("a\n"));
    assertEquals(
      [lines.code, lines.stderr],
      [ExitCode.failed, [`flowmq: 1 message confirmed; ${why}`]],
    );
    const whole = await call("pub mail --whole", unreadable());
    assertEquals(whole.stderr, [`flowmq: 0 messages confirmed; ${why}`]);
  });
});

Deno.test("invalid message fields are usage errors, not bugs", async () => {
  await withNode(async (call) => {
    await call("pub mail.dead by-hand");
    const cases = [
      ["pub mail a --at 9999-01-01", /at most ten years from now/],
      [`pub mail a --key ${"k".repeat(65_536)}`, /a key over 65535 bytes/],
      [`pub mail a --unique ${"u".repeat(1_025)}`, /deduplication key must be 1 to 1024 bytes/],
      ["pub mail a --header __proto__:b", /header name __proto__ is reserved/],
      [
        "pub mail a --producer p --partition 4",
        /partition 4 of queue "mail": its partition count is 1/,
      ],
      ["queue dlq redrive mail", /its source queue is unknown/],
    ] as const;
    for (const [command, reason] of cases) {
      const { code, stderr } = await call(command);
      assertMatch(stderr.join(), reason);
      assertEquals([code, /bug/.test(stderr.join())], [ExitCode.usage, false], command);
    }
  });
});

Deno.test("flowmq pub reports an oversized line with its size", async () => {
  await withNode(async (call) => {
    const { code, stderr } = await call("pub mail", `a\nb\n${"x".repeat(1_100_000)}\nc\n`);
    assertEquals(code, ExitCode.refused);
    assertEquals(stderr.length, 1);
    assertMatch(stderr[0]!, /line 3 is 1,100,\d{3} bytes .* limit of 1,048,576/);
    assertEquals((await call("sub mail --no-wait")).stdout.startsWith("a\nb\n"), true);
  });
});

Deno.test("flowmq queue add, ls, info and rm", async () => {
  await withNode(async (call) => {
    assertMatch((await call("queue ls")).stderr[0]!, /no queues yet/);
    assertMatch((await call("queue add mail --partitions 3 --lease 5s")).stdout, /3 partitions/);
    assertEquals((await call("queue add mail --partitions 3 --lease 5s")).code, ExitCode.ok);
    const other = await call("queue add mail --partitions 2");
    assertEquals(other.code, ExitCode.refused);
    assertMatch(other.stderr[0]!, /already exists with different settings/);
    await call("pub mail --key a", "1\n2");
    const listed = await call("queue ls");
    assertMatch(listed.stdout, /^mail +running +3 +5\.00 s +2 +0 +0 +0 +2 /m);
    const { stdout } = await call("queue info mail");
    assertMatch(stdout, /2 messages ready/);
    assertMatch(
      stdout,
      /^[\d.]+ published, 0 delivered and 0 acked per second; the oldest message is /m,
    );
    assertMatch(stdout, /^ +2 +1 +1 +\d+ B +1 +[\d.]+ \w+ +[\d.]+ m?s old$/m);
    assertMatch((await call("queue rm mail")).stdout, /removed queue mail/);
    const again = await call("queue rm mail");
    assertEquals([again.code, again.stdout], [ExitCode.ok, "queue mail does not exist\n"]);
    for (const command of ["queue info mail", "sub mail", "pub mail x --no-create"]) {
      const gone = await call(command);
      assertEquals(gone.code, ExitCode.notFound, command);
      assertMatch(gone.stderr.join(), /queue "mail" not found/);
    }
  });
});

Deno.test("flowmq serve --no-auto-create requires flowmq queue add to create a queue", async () => {
  await withNode(async (call) => {
    const forbidden = await call("pub mail hello");
    assertEquals(forbidden.code, ExitCode.notFound);
    assertMatch(
      forbidden.stderr.join(),
      /queue "mail" not found: .*create it with flowmq queue add/,
    );
    await call("queue add mail");
    assertEquals((await call("pub mail hello")).code, ExitCode.ok);
  }, { autoCreate: false });
});

Deno.test("flowmq sub --partitions consumes only those partitions", async () => {
  await withNode(async (call) => {
    await call("queue add mail --partitions 8");
    // Keys a and foobar are in partitions 4 and 7 of 8.
    await call("pub mail --key a", "1");
    await call("pub mail --key foobar", "2");
    assertEquals((await call("sub mail --partitions 7,0 --no-wait")).stdout, "2\n");
    const missing = await call("sub mail --partitions 8");
    assertEquals(missing.code, ExitCode.notFound);
    assertMatch(
      missing.stderr[0]!,
      /cannot consume from partition 8 .* the queue has partitions 0 to 7/,
    );
    for (const partitions of ["x", "-1", "1,1", "1024"]) {
      assertEquals((await call(`sub mail --partitions ${partitions}`)).code, ExitCode.usage);
    }
    assertEquals((await call("sub mail --no-wait")).stdout, "1\n");
  });
});

Deno.test("flowmq queue edit --partitions adds partitions, and reports messages that wait for the growth", async () => {
  await withNode(async (call) => {
    await call("queue add mail");
    await call("pub mail --key a", "1");
    assertMatch((await call("queue edit mail --partitions 8")).stdout, /8 partitions/);
    await call("pub mail --key a", "2");
    // Key a is in partition 4 of 8 now.
    assertMatch((await call("queue info mail")).stdout, /^growing from 1 to 8 partitions: /m);
    assertEquals(JSON.parse((await call("queue info mail --json")).stdout).growingFrom, 1);
    assertMatch(
      (await call("explain mail/4/0")).stdout,
      /^mail\/4\/0 is ready, but "mail" is adding partitions: to preserve key order.* flowmq queue cooldown mail/,
    );
    const again = await call("queue edit mail --partitions 9");
    assertEquals(again.code, ExitCode.refused);
    assertMatch(again.stderr[0]!, /is already growing to 8 partitions/);
    assertEquals((await call("sub mail --count 2")).stdout, "1\n2\n");
    assertEquals(JSON.parse((await call("queue info mail --json")).stdout).acked, 2);
  });
});

Deno.test("flowmq cluster edit adds shards, and flowmq queue move uses them", async () => {
  await withNode(async (call) => {
    await call("pub mail", "1\n2\n3");
    assertEquals((await call("queue move mail")).stdout, "queue mail stays where it is\n");
    const missing = await call("queue move mail --shards 1");
    assertEquals(missing.code, ExitCode.refused);
    assertMatch(missing.stderr[0]!, /shard 1 not found: the cluster has only shard 0/i);
    await call("cluster edit --shards 3");
    const { stdout } = await call("queue move mail --shards 2");
    assertEquals(stdout, "moved partition 0 of mail from shard 0 to shard 2\n");
    const again = JSON.parse((await call("queue move mail --shards 2 --json")).stdout);
    assertEquals(again, { name: "mail", moved: [] });
    assertEquals((await call("sub mail --count 3")).stdout, "1\n2\n3\n");
  });
});

Deno.test("flowmq queue edit, pause, resume and purge", async () => {
  await withNode(async (call) => {
    await call("queue add mail --partitions 2 --lease 5s");
    assertMatch((await call("queue edit mail --lease 1m")).stdout, /2 partitions, lease 1 min/);
    assertMatch(
      (await call("queue info mail")).stdout,
      /^queue mail: 2 partitions, lease 1 min$/m,
    );
    const fewer = await call("queue edit mail --partitions 1");
    assertEquals(fewer.code, ExitCode.refused);
    assertMatch(fewer.stderr[0]!, /cannot reduce the number of partitions from 2 to 1/);
    assertEquals((await call("queue edit mail")).code, ExitCode.usage);
    for (let i = 0; i < 2; i++) {
      assertMatch((await call("queue pause mail")).stdout, /paused queue mail/);
    }
    await call("pub mail", "1\n2\n3");
    assertMatch((await call("queue ls")).stdout, /^mail +paused /m);
    assertMatch((await call("queue info mail")).stdout, /^queue mail \(paused\)/);
    const none = await call("sub mail --no-wait");
    assertEquals([none.code, none.stdout], [ExitCode.ok, ""]);
    assertMatch((await call("queue resume mail")).stdout, /resumed queue mail/);
    assertMatch((await call("sub mail --count 1")).stdout, /^[123]$/m);
    assertMatch((await call("queue purge mail")).stdout, /purged 2 messages of queue mail/);
    const info = JSON.parse((await call("queue info mail --json")).stdout);
    assertEquals([info.acked, info.purged, info.ready, info.paused], [1, 2, 0, false]);
    assertMatch((await call("queue edit mail --max-messages 2")).stdout, /at most 2 messages/);
    await call("pub mail --key a", "1");
    const full = await call("pub mail x --key a --timeout 3s", fastTerminal());
    assertEquals(full.code, ExitCode.refused);
    assertMatch(full.stderr[0]!, /queue "mail" is full: its limit is 2 messages/i);
    assertMatch(
      (await call("queue edit mail --dead-letter-expired")).stdout,
      /expired messages are dead-lettered/,
    );
    const refused = await call("queue edit mail --no-dead-letter-expired");
    assertEquals(refused.code, ExitCode.refused);
    assertMatch(refused.stderr.join(), /can delete 1 message of queue "mail".*--accept-loss/);
    const off = await call("queue edit mail --no-dead-letter-expired --accept-loss --json");
    assertEquals(JSON.parse(off.stdout).settings.deadLetterExpired, false);
    await call("queue edit mail --max-messages 0 --max-bytes 1KiB");
    await call(`pub mail --key a ${"x".repeat(2_000)}`);
    const large = await call("pub mail x --key a --timeout 3s", fastTerminal());
    assertMatch(large.stderr[0]!, /queue "mail" is full: its limit is 1024 bytes/i);
    assertMatch((await call("queue info mail")).stdout, /at most 1.00 KiB.*\n.*1.96 KiB held/);
    await call("queue purge mail");
    await call("pub mail --key a", "1");
    await call("queue edit mail --max-messages 2 --max-bytes 0");
    await call("queue edit mail --overflow dropOldest");
    assertEquals((await call("pub mail x --key a")).code, ExitCode.ok);
    assertEquals(JSON.parse((await call("queue info mail --json")).stdout).dropped, 1);
  });
});

Deno.test("flowmq queue peek prints the same as flowmq sub, without consuming", async () => {
  await withNode(async (call) => {
    await call("pub mail --key a", "one\ntwo");
    await call("pub mail --whole", Uint8Array.of(255, 10, 7));
    const peeked = await call("queue peek mail");
    assertEquals(
      [peeked.code, peeked.stdout],
      [ExitCode.ok, (await call("queue peek mail")).stdout],
    );
    assertMatch(peeked.stdout, /^one\ntwo\n/);
    assertEquals((await call("queue peek mail --count 1 --offset 1")).stdout, "two\n");
    assertEquals((await call("queue peek mail --state leased")).stdout, "");
    assertEquals((await call("queue peek mail --key a --from 1h")).stdout, "one\ntwo\n");
    assertEquals((await call("queue peek mail --to 1h")).stdout, "");
    const lines = (await call("queue peek mail --long")).stdout.trimEnd().split("\n");
    assertEquals(lines.length, 3);
    assertMatch(lines[0]!, /^mail\/0\/0, ready, [\d.]+ m?s old, key a: one$/);
    assertMatch(lines[2]!, /^mail\/0\/2, ready, [\d.]+ m?s old: \ufffd \\u0007$/);
    const records = (await call("queue peek mail --json")).stdout.trim().split("\n");
    const { id, state, body, deliveryCount, key } = JSON.parse(records[0]!);
    assertEquals([id, state, body, deliveryCount, key], ["mail/0/0", "ready", "one", 0, "a"]);
    assertEquals(JSON.parse(records[2]!).bodyBase64, "/woH");
    const report = JSON.parse((await call("queue info mail --json")).stdout);
    assertEquals([report.ready, report.redelivered, report.activity[0].consumerCount], [3, 0, 0]);
    const wrong = await call("queue peek mail --partition 1");
    assertEquals(wrong.code, ExitCode.notFound);
    assertMatch(wrong.stderr[0]!, /queue "mail": the queue has only partition 0/);
    assertEquals((await call("queue peek mail --from soon")).code, ExitCode.usage);
  });
});

Deno.test("flowmq msg get and explain describe a message", async () => {
  await withNode(async (call) => {
    await call("pub mail one --key a -H type:note");
    const shown = (await call("msg get mail/0/0")).stdout;
    assertMatch(shown, /^message +mail\/0\/0\nstate +ready\n/);
    assertMatch(shown, /\nkey +"a"\nheader +"type": "note"\n(.*\n)+\none\n$/);
    assertEquals(JSON.parse((await call("msg get mail/0/0 --json")).stdout).headers.type, "note");
    assertEquals((await call("msg get mail/0/0 --raw")).stdout, "one");
    const noConsumerLine = "mail/0/0 is ready, but its partition has no consumer\n";
    assertEquals((await call("explain mail")).stdout, noConsumerLine);
    assertEquals((await call("explain mail/0/0")).stdout, noConsumerLine);
    assertEquals(JSON.parse((await call("explain mail --json")).stdout), {
      reason: "noConsumer",
      sentence: noConsumerLine.trim(),
      id: "mail/0/0",
    });
    await call("sub mail --count 1");
    const gone = await call("msg get mail/0/0");
    assertEquals(gone.code, ExitCode.notFound);
    assertMatch(gone.stderr[0]!, /^flowmq: mail\/0\/0 is no longer in the queue: it was acked/);
    assertMatch((await call("msg get mail/0/1")).stderr[0]!, /not published yet: .* offset 1$/);
    assertMatch((await call("explain mail")).stdout, /^mail is empty/);
    assertEquals((await call("explain nothing")).code, ExitCode.notFound);
    assertEquals((await call("msg get mail/0/0 --raw --json")).code, ExitCode.usage);
    const wrong = await call("msg get mail");
    assertEquals(wrong.code, ExitCode.usage);
    assertMatch(
      wrong.stderr[0]!,
      /"mail" is not a valid job ID: expected QUEUE\/PARTITION\/OFFSET/,
    );
  });
});

Deno.test("flowmq explain prefers an existing queue whose name looks like a message id", async () => {
  await withNode(async (call) => {
    await call("pub reports/2026/12 x");
    await call("pub reports y");
    assertMatch(
      (await call("explain reports/2026/12")).stdout,
      /^reports\/2026\/12\/0\/0 is ready/,
    );
    assertMatch((await call("explain reports/0/0")).stdout, /^reports\/0\/0 is ready/);
    assertEquals((await call("explain nothing/0/0")).code, ExitCode.notFound);
  });
});

Deno.test("flowmq queue replay rejects a --since in the future", () =>
  withNode(async (call) => {
    await call("queue add mail --history 1h");
    const { code, stderr } = await call("queue replay mail --since 2199-01-01T00:00Z");
    assertEquals(code, ExitCode.usage);
    assertMatch(stderr[0]!, /--since 2199-01-01T00:00:00.000Z is in the future/);
  }));

Deno.test("flowmq msg history shows acked messages, and queue replay republishes them", async () => {
  await withNode(async (call) => {
    await call("pub mail early");
    const none = await call("msg history mail/0/0");
    assertEquals(none.code, ExitCode.notFound);
    assertMatch(
      none.stderr[0]!,
      /queue mail keeps no history\. .*: flowmq queue edit mail --history 10m/,
    );
    const unable = await call("queue replay mail --since 1h");
    assertEquals(unable.code, ExitCode.refused);
    assertMatch(unable.stderr[0]!, /queue "mail" has no history.*queue edit QUEUE --history 10m/);
    assertMatch((await call("queue edit mail --history 10m")).stdout, /history of 10 min/);
    await call("pub mail late --key k");
    assertEquals((await call("sub mail --count 2")).stdout, "early\nlate\n");
    const { stdout } = await call("msg history mail/0/1");
    assertMatch(stdout, /^time +event +client +delivery +detail +index\n/);
    const words = [...stdout.matchAll(/ ago {2}(\w+) .*\(session \d+(, consumer \d+)?\)/g)];
    assertEquals(words.map(([, word]) => word), ["published", "delivered", "acked"]);
    assertMatch(stdout, /\n\nmail\/0\/1 is acked now\n$/);
    const got = await call("msg get mail/0/1");
    assertMatch(got.stdout, /^state +acked$[^]*^delivered +1 ×$[^]*\n\nlate\n$/m);
    assertMatch(
      (await call("explain mail/0/1")).stdout,
      /was acked\. It is retained in the history/,
    );
    const lines = (await call("msg history mail/0/0 --json")).stdout.trim().split("\n");
    const happened = lines.map((line) => JSON.parse(line));
    assertEquals(happened.map(({ what, deliveryCount }) => [what, deliveryCount]), [
      ["leased", 1],
      ["acked", 1],
    ]);
    assertMatch(
      (await call("queue info mail")).stdout,
      /^history of the last .*: 2 acked messages can be replayed, \d.* B in 2 records retained on disk/m,
    );
    const replayed = await call("queue replay mail --since 1h");
    assertEquals(replayed.stdout, "replaying 2 messages into queue mail\n");
    assertMatch(
      replayed.stderr[0]!,
      /history of queue mail starts at .*: earlier acks cannot be replayed/,
    );
    const again = (await call("sub mail --count 2 --json")).stdout.trim().split("\n");
    assertEquals(
      again.map((line) => JSON.parse(line)).map(({ body, key, headers, offset }) => [
        body,
        key,
        headers["flowmq-replayed-from"],
        offset,
      ]),
      [["early", null, "mail/0/0", 2], ["late", "k", "mail/0/1", 3]],
    );
    const soon = await call("queue replay mail --since 1ms --json");
    assertEquals(JSON.parse(soon.stdout).replayed, 0);
    assertEquals((await call("queue replay mail")).code, ExitCode.usage);
    assertMatch((await call("msg history mail/0/9")).stderr[0]!, /mail\/0\/9 was not published/);
  });
});

Deno.test("flowmq cluster status reports the status of the nodes", async () => {
  await withNode(async (call) => {
    await call("queue add mail"); // waits for a leader
    const { code, stdout } = await call("cluster status");
    assertEquals(code, ExitCode.ok);
    assertMatch(stdout, /1 of 1 node up, tolerates no node failures/);
    assertMatch(stdout, /^1 +127\.0\.0\.1:\d+ +up .* leader /m);
    const node = JSON.parse((await call("cluster status --json")).stdout);
    assertEquals(
      [node.node, node.up, node.shards[0].role, node.shards[0].lag],
      [1, true, "leader", 0],
    );
  });
});

Deno.test("flowmq cluster edit can increase but not decrease the shard count", async () => {
  await withNode(async (call) => {
    const made = await call("cluster edit --shards 12");
    assertEquals([made.code, made.stdout], [ExitCode.ok, "the cluster now has 12 shards\n"]);
    assertEquals(JSON.parse((await call("cluster edit --shards 12 --json")).stdout), {
      shards: 12,
    });
    const fewer = await call("cluster edit --shards 2");
    assertMatch(fewer.stderr[0]!, /the cluster has 12 shards, which cannot be reduced to 2/i);
    assertEquals((await call("cluster edit")).code, ExitCode.usage);
    assertEquals(JSON.parse((await call("cluster status --json")).stdout).shards.length, 12);
  });
});

Deno.test("flowmq queue add reports the differences from an existing queue as flags", async () => {
  await withNode(async (call) => {
    await call("queue add jobs --max-messages 10");
    const { code, stderr } = await call("queue add jobs --lease 5m");
    assertEquals(code, ExitCode.refused);
    assertEquals(stderr, [
      'flowmq: queue "jobs" already exists with different settings: --lease is 30s, not 5m ' +
      "(change them with flowmq queue edit)",
    ]);
  });
});

Deno.test("flowmq queue dlq redrive warns of a target that drops its oldest messages", async () => {
  await withNode(async (call) => {
    await call("queue add ring --max-bytes 10000 --overflow dropOldest --dead-letter-queue failed");
    await call("queue add failed");
    for (const words of ["ring", "ring --background", "failed"]) {
      assertMatch((await call(`queue dlq redrive ${words}`)).stderr[0]!, /can lose messages/);
    }
  });
});
