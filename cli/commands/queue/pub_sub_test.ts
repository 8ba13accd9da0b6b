import { assertEquals, assertMatch } from "@std/assert";
import { fastTerminal, flowmq, withNode } from "../../_testing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { MemoryTerminal } from "../../terminal/_memory_terminal.ts";
import { until } from "../../../tests/waiting.ts";

function utf16(text: string, mark = "\ufeff"): Uint8Array {
  return new Uint8Array(Uint16Array.from(mark + text, (unit) => unit.charCodeAt(0)).buffer);
}

Deno.test("flowmq pub treats a dash as stdin, and as a body after --", async () => {
  await withNode(async (call) => {
    assertEquals(
      (await call("pub q -", "from the pipe")).stderr[0],
      "reading from stdin; to publish a literal dash, use -- -",
    );
    await call("pub q --whole -", "all\nof it");
    assertEquals((await call("sub q --no-wait")).stdout, "from the pipe\nall\nof it\n");
  });
  const refused = await flowmq(["pub", "q", "--whole", "--", "-"]);
  assertEquals(refused.stderr, ['flowmq: --whole reads stdin: omit BODY "-"']);
});

Deno.test("flowmq pub reads Windows text files", async () => {
  await withNode(async (call) => {
    await call("pub q", '\ufeff{"a":1}\r\n{"b":2}\r\n');
    await call("pub q", utf16("größer\r\nzwei\r\n"));
    assertEquals((await call("sub q --no-wait")).stdout, '{"a":1}\n{"b":2}\ngrößer\nzwei\n');
    const bare = await call("pub q", utf16("one\r\ntwo\r\n", ""));
    assertEquals(bare.code, ExitCode.failed);
    assertMatch(
      bare.stderr.join(),
      /looks like UTF-16LE \(convert it with iconv -f UTF-16LE -t UTF-8/,
    );
    const binary = Uint8Array.of(1, 0, 2, 0, 10, 3, 0);
    assertEquals((await call("pub numbers", binary)).code, ExitCode.ok);
    const numbers = new MemoryTerminal();
    await call("sub numbers --count 2", numbers);
    assertEquals(numbers.stdout.bytes, Uint8Array.of(...binary, 10));
    const old = await call("pub mac", "one\rtwo\r");
    assertMatch(
      old.stderr[0]!,
      /^line 1 contains carriage returns, but .* one message: split it with tr /,
    );
    const bytes = utf16("one\r\n");
    await call("pub whole --whole", bytes);
    const terminal = new MemoryTerminal();
    await call("sub whole --count 1 --raw", terminal);
    assertEquals(terminal.stdout.bytes, bytes);
  });
});

Deno.test("flowmq pub --from-json accepts the output of flowmq sub --json", async () => {
  await withNode(async (call) => {
    await call("pub old --whole --key k -H type:bin --ttl 1h --priority 3", Uint8Array.of(255, 0));
    await call("pub old text --delay 1ms --unique u");
    const printed = (await call("sub old --json --count 2")).stdout;
    assertEquals(
      (await call("pub new --from-json -H moved:yes", `\n${printed} \n`)).code,
      ExitCode.ok,
    );
    const kept = (lines: string) =>
      lines.trim().split("\n").map((line) => {
        const { body, bodyBase64, key, headers: { moved: _moved, ...headers }, options } = JSON
          .parse(line);
        const { ttlMs, priority, unique } = options;
        return { body, bodyBase64, key, headers, ttlMs, priority, unique };
      });
    const moved = (await call("sub new --json --count 2")).stdout;
    assertEquals(kept(moved), kept(printed));
    assertEquals(JSON.parse(moved.split("\n")[0]!).headers, { type: "bin", moved: "yes" });
  });
});

Deno.test("flowmq pub --from-json reports a line whose data would be lost", async () => {
  await withNode(async (call) => {
    for (
      const [line, reason] of [
        ["[", /line 2 .* \(convert an array to lines with jq -c '\.\[\]'\)$/],
        ["hello", /line 2 is not a message in the format of flowmq sub --json: Unexpected token/],
        ['{"key":"a"}', /line 2 .*: expected exactly one of body and bodyBase64, as a string$/],
        ['{"body":{"a":1}}', /line 2 .*: body must be a string.*tojson'$/],
        ['{"body":"a","priority":1}', /line 2 .*Move priority into "options"$/],
        [
          '{"body":"a","Key":"b"}',
          /line 2 .*: unknown field "Key", expected one of body, bodyBase64, key,/,
        ],
        [
          '{"body":"a","options":{"delay":1}}',
          /line 2 .*: unknown option "delay", expected one of delayMs,/,
        ],
      ] as const
    ) {
      const { code, stderr } = await call("pub q --from-json", `{"body":"first"}\n${line}\n`);
      assertEquals(code, ExitCode.failed);
      assertMatch(stderr.join(), reason);
      assertMatch(stderr.join(), /^flowmq: 1 message confirmed; /);
    }
  });
});

Deno.test("flowmq pub --from-json warns once for each ignored field", async () => {
  await withNode(async (call) => {
    const line = '{"offset":1,"state":"ready","body":"a","delayMs":5,"level":2}\n';
    const { code, stderr } = await call("pub q --from-json", line + line);
    assertEquals(code, ExitCode.ok);
    assertEquals(stderr.filter((one) => one.includes("is not stored")), [
      'flowmq: line 1: the field delayMs is not stored. Move delayMs into "options"',
      "flowmq: line 1: the field level is not stored",
    ]);
  });
});

Deno.test("the last value of a repeated header wins, with a warning", async () => {
  await withNode(async (call) => {
    const { code, stderr } = await call("pub q x -H tag:a -H tag:b -H same:1 -H same:1");
    assertEquals(code, ExitCode.ok);
    assertMatch(stderr[0]!, /sets "tag" twice, .*"a" is ignored; use "tag:a,b" to keep both$/);
    assertEquals(stderr.length, 2);
    const { stdout } = await call("sub q --count 1 --json");
    assertEquals(JSON.parse(stdout).headers, { tag: "b", same: "1" });
    const schedule = await call("queue schedule add q --every 1h -H tag:a -H tag:b");
    assertEquals(schedule.code, ExitCode.ok);
    assertMatch(schedule.stderr.join(), /sets "tag" twice/);
  });
});

Deno.test("flowmq pub creates its queue even if stdin is empty", async () => {
  await withNode(async (call) => {
    assertEquals((await call("pub nightly", "")).code, ExitCode.ok);
    assertEquals((await call("sub nightly --no-wait")).code, ExitCode.ok);
    await call("pub other --no-create", "");
    assertEquals((await call("queue info other")).code, ExitCode.notFound);
  });
  await withNode(async (call) => {
    const { code, stderr } = await call("pub nightly", "");
    assertEquals(code, ExitCode.ok);
    assertMatch(stderr[0]!, /^queue nightly does not exist and could not be created: /);
  }, { autoCreate: false });
});

Deno.test("flowmq pub --whole stops reading at the maximum message size", async () => {
  await withNode(async (call) => {
    let chunks = 0;
    const stdin = new ReadableStream<Uint8Array>({
      pull(controller) {
        chunks++;
        controller.enqueue(new Uint8Array(1 << 20));
      },
    });
    const { code, stderr } = await call("pub q --whole", new MemoryTerminal({ stdin }));
    assertEquals([code, chunks < 28], [ExitCode.refused, true]);
    assertMatch(stderr.join(), /the input is over 25,165,824 bytes, the largest message/);
  });
});

Deno.test("flowmq sub --fail-empty signals by its exit code that no message arrived", async () => {
  await withNode(async (call) => {
    await call("queue add jobs");
    assertEquals((await call("sub jobs --count 1 --no-wait")).code, ExitCode.ok);
    assertEquals(
      (await call("sub jobs --count 1 --no-wait --fail-empty")).code,
      ExitCode.nothingCame,
    );
    await call("pub jobs x");
    assertEquals((await call("sub jobs --count 1 --no-wait --fail-empty")).code, ExitCode.ok);
  });
});

Deno.test("flowmq sub warns that a long reason is truncated", async () => {
  await withNode(async (call) => {
    await call("pub jobs x");
    const { code, stderr } = await call([
      "sub",
      "jobs",
      "--count",
      "1",
      "--reject",
      "é".repeat(600),
    ]);
    assertEquals(code, ExitCode.ok);
    assertEquals(stderr, [
      "the --reject reason has 1,200 bytes, and is truncated to 1,024",
    ]);
  });
});

Deno.test("-h followed by a host is rejected, and -h alone shows help", async () => {
  const { code, stderr } = await flowmq("pub alarms fire -h broker".split(" "));
  assertEquals(code, ExitCode.usage);
  assertMatch(stderr.join(), /use -s broker/);
  for (const words of ["pub -h", "pub alarms fire -h", "pub -h --json"]) {
    assertEquals((await flowmq(words.split(" "))).code, ExitCode.ok);
  }
});

Deno.test("flags of other tools are rejected with the FlowMQ equivalent", async () => {
  for (
    const [words, hint] of [
      ["pub q --file photo.png", /unknown flag --file: .*flowmq pub QUEUE --whole < FILE/],
      ["pub q x --host=broker", /unknown flag --host: use -s HOST:PORT to set the server/],
      ["pub q -m x", /unknown flag -m: .*flowmq pub QUEUE BODY/],
      ["pub q x -help", /unknown flag -help \(see flowmq pub --help/],
      ["sub q -n 1", /unknown flag -n: use --count N/],
    ] as const
  ) {
    const { code, stderr } = await flowmq(words.split(" "));
    assertEquals(code, ExitCode.usage);
    assertMatch(stderr.join(), hint);
  }
});

Deno.test("a misspelled variable causes a warning, but unrelated variables do not", async () => {
  const variables = {
    FLOWMQ_SERVR: "a:1",
    FLOWMQ_HOME: "/opt/flowmq",
    FLOWMQ_BIN: "flowmq",
    FLOWMQ_PROGRAM: "main.ts",
    FLOWMQ_COMPILE_COMMAND: "/opt/compile",
    FLOWMQ_TEST_DATA: "/opt/test-data",
    FLOWMQ_VERSION: "1.2.3",
    FLOWMQ_INSTALL_DIR: "/opt",
    FLOWMQ_DOWNLOADS: "http://localhost",
    FLOWMQ_SERVICE_HOST: "10.0.0.1",
    FLOWMQ_SERVER_PORT: "tcp://10.0.0.1:7400",
    FLOWMQ_PORT_7400_TCP_ADDR: "10.0.0.1",
  };
  await withNode(async (call) => {
    const { code, stderr } = await call("ping", new MemoryTerminal({ variables }));
    assertEquals(
      [code, stderr],
      [ExitCode.ok, ["flowmq: unknown variable FLOWMQ_SERVR: did you mean FLOWMQ_SERVER?"]],
    );
  });
});

Deno.test("flowmq sub explains why a non-empty queue delivers nothing", async () => {
  await withNode(async (call) => {
    await call("pub jobs x");
    await call("queue pause jobs");
    const terminal = fastTerminal();
    const consuming = call("sub jobs --count 1", terminal);
    await until("the reason is printed", () => terminal.stderr.all !== "");
    assertEquals(terminal.stderr.lines, [
      "flowmq: no message received yet: jobs/0/0 is ready, but its queue is paused",
    ]);
    await call("queue resume jobs");
    assertEquals((await consuming).stdout, "x\n");
  });
});

Deno.test("flowmq sub does not ack messages that a closed pipe rejected", async () => {
  await withNode(async (call) => {
    await call("pub jobs", "1\n2\n3\n");
    const terminal = new MemoryTerminal();
    terminal.stdout.isClosed = true;
    assertEquals((await call("sub jobs", terminal)).code, ExitCode.ok);
    const { acked, ready } = JSON.parse((await call("queue info jobs --json")).stdout);
    assertEquals({ acked, ready }, { acked: 0, ready: 3 });
    assertEquals((await call("sub jobs --no-wait")).stdout, "1\n2\n3\n");
  });
});

Deno.test("flowmq pub --unique-for deduplicates even after the first message is acked", async () => {
  await withNode(async (call) => {
    const pub = "pub q once --unique a --unique-for 1h";
    await call(pub);
    await call("sub q --no-wait");
    const again = await call(pub);
    assertMatch(again.stderr.join(), /per second, already stored/);
    assertEquals((await call("sub q --no-wait")).stdout, "");
  });
  const refused = await flowmq(["pub", "q", "x", "--unique-for", "5m"]);
  assertEquals(refused.stderr[0], "flowmq: --unique-for needs --unique");
});

Deno.test("flowmq pub --debounce replaces the waiting message", async () => {
  await withNode(async (call) => {
    await call("pub q first --unique a --debounce 1h");
    await call("pub q last --unique a --debounce 1ms --debounce-max 1ms");
    assertEquals((await call("sub q --count 1")).stdout, "last\n");
    assertEquals(JSON.parse((await call("queue info q --json")).stdout).repeated, 1);
  });
  const refused = await flowmq(["pub", "q", "x", "--debounce", "5s"]);
  assertEquals(refused.stderr[0], "flowmq: --debounce needs --unique");
});
