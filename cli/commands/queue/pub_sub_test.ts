import { assertEquals, assertMatch } from "@std/assert";
import { fastTerminal, flowmq, withNode } from "../../_testing.ts";
import { jsonSource } from "../../messages/message_source.ts";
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
    for (
      const [input, cause] of [
        [utf16("one\r\ntwo\r\n", ""), /stdin has NUL bytes, as in UTF-16/],
        [Uint8Array.of(0x31, 13, 10, ...utf16("2\r\n", "")), /stdin has NUL bytes, as in UTF-16/],
        [Uint8Array.of(0x89, 0x50, 0x4e, 0x47, 13, 10), /stdin is not valid UTF-8/],
        ["one\rtwo\r", /stdin has lines that end in CR/],
      ] as const
    ) {
      const { code, stderr } = await call("pub q", input);
      assertEquals(code, ExitCode.usage);
      assertMatch(stderr.join(), cause);
      assertMatch(stderr.join(), /^flowmq: 0 messages confirmed; .* with --whole$/);
    }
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

Deno.test("flowmq pub --from-json rejects an unknown field in edited output", () =>
  withNode(async (call) => {
    const line = '{"offset":1,"state":"ready","body":"a","delayMs":5}\n';
    const { code, stderr } = await call("pub q --from-json", line);
    assertEquals(code, ExitCode.failed);
    assertMatch(stderr.join(), /line 1 .*unknown field "delayMs".*Move delayMs into "options"$/);
  }));

Deno.test("a header with two values is rejected", () =>
  withNode(async (call) => {
    assertEquals((await call("pub q x -H same:1 -H same:1")).code, ExitCode.ok);
    for (const command of ["pub q x", "queue schedule add q --every 1h"]) {
      const { code, stderr } = await call(`${command} -H tag:a -H tag:b`);
      assertEquals(code, ExitCode.usage);
      assertMatch(stderr.join(), /sets "tag" twice, .*use "tag:a,b" to keep both$/);
    }
  }));

Deno.test("flowmq pub --unique rejects several lines before it stores any", () =>
  withNode(async (call) => {
    const { code, stderr } = await call("pub q --unique a", "1\n2\n");
    assertEquals(code, ExitCode.usage);
    assertMatch(stderr.join(), /0 messages confirmed; the input has several lines/);
    assertEquals((await call("pub q --unique a", "3\n")).code, ExitCode.ok);
    assertEquals((await call("sub q --no-wait")).stdout, "3\n");
  }));

Deno.test("flowmq sub acks into a pipe only with --count 1 or --ack", () =>
  withNode(async (call) => {
    const piped = (line: string) =>
      call(line, Object.assign(new MemoryTerminal(), { stdoutIsPipe: true }));
    await call("pub jobs", "1\n2\n3\n");
    for (const flags of ["--no-wait", "--count 2"]) {
      const { code, stdout, stderr } = await piped(`sub jobs ${flags}`);
      assertEquals([code, stdout], [ExitCode.usage, ""]);
      assertMatch(stderr.join(), /stdout is a pipe.*--exec.*queue peek/);
    }
    assertEquals((await piped("sub jobs --no-wait --no-ack")).stdout, "1\n2\n3\n");
    assertEquals((await piped("sub jobs --count 1 --exec cat")).stdout, "1");
    assertEquals((await piped("sub jobs --count 1")).stdout, "2\n");
    assertEquals((await piped("sub jobs --no-wait --ack")).stdout, "3\n");
  }));

Deno.test("a list is complete, except on a terminal, where a note reports the cut", () =>
  withNode(async (call) => {
    await call("pub jobs", "x\n".repeat(250));
    await call("sub jobs --count 120 --reject invalid");
    await until(
      "the dead letters have arrived",
      async () => JSON.parse((await call("queue info jobs.dead --json")).stdout).ready === 120,
    );
    for (
      const [command, all, onTerminal] of [
        ["queue peek jobs --json", 130, 10],
        ["job ls jobs --json", 130, 20],
        ["queue dlq ls jobs --json", 120, 100],
      ] as const
    ) {
      const full = await call(command);
      assertEquals([full.stdout.split("\n").length - 1, full.stderr], [all, []], command);
      const short = await call(command, new MemoryTerminal({ isTerminal: true }));
      assertEquals(short.stdout.split("\n").length - 1, onTerminal, command);
      assertMatch(short.stderr.join(), /There (are|may be) more/);
    }
  }));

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
    assertMatch(stderr.join(), /stdin is larger than 24MiB, the limit for a message: /);
  });
});

Deno.test("flowmq pub --from-json refuses an endless line, and a line of too many values", async () => {
  await withNode(async (call) => {
    let chunks = 0;
    const stdin = new ReadableStream<Uint8Array>({
      pull(controller) {
        chunks++;
        controller.enqueue(new Uint8Array(1 << 20).fill(0x61));
      },
    });
    const { code, stderr } = await call("pub q --from-json", new MemoryTerminal({ stdin }));
    assertEquals([code, chunks < 28], [ExitCode.refused, true]);
    assertMatch(stderr.join(), /line 1 of stdin is over 25,165,824 bytes/);
    const values = await call("pub q --from-json", `[${"{},".repeat(200_000)}`);
    assertMatch(values.stderr.join(), /line 1 .* more than 131,072 JSON values/);
  });
});

Deno.test("the escapes of a JSON line do not count toward its limit", async () => {
  const line = JSON.stringify({ body: "\0".repeat(5 << 20) });
  const [message] = await Array.fromAsync(jsonSource(new Blob([line]).stream()).messages);
  assertEquals(message!.body.length, 5 << 20);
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

Deno.test("flowmq sub rejects a reason that would be truncated", async () => {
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
    assertEquals(code, ExitCode.usage);
    assertEquals(stderr, [
      "flowmq: the --reject reason has 1,200 bytes: shorten it to 1,024",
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

Deno.test("a misspelled variable stops a command, but unrelated variables do not", async () => {
  const variables = {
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
    const unrelated = await call("ping", new MemoryTerminal({ variables }));
    assertEquals([unrelated.code, unrelated.stderr], [ExitCode.ok, []]);
    const misspelled = new MemoryTerminal({ variables: { FLOWMQ_SERVR: "a:1" } });
    const { code, stderr } = await flowmq(["ping"], misspelled);
    assertEquals(
      [code, stderr],
      [ExitCode.usage, ["flowmq: unknown variable FLOWMQ_SERVR: did you mean FLOWMQ_SERVER?"]],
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

Deno.test("flowmq sub exits with 1 on a closed pipe, and does not ack the unwritten messages", async () => {
  await withNode(async (call) => {
    await call("pub jobs", "1\n2\n3\n");
    const terminal = new MemoryTerminal();
    terminal.stdout.isClosed = true;
    const { code, stderr } = await call("sub jobs", terminal);
    assertEquals(code, ExitCode.failed);
    assertMatch(stderr.join(), /the reader closed the pipe/);
    const { acked, ready } = JSON.parse((await call("queue info jobs --json")).stdout);
    assertEquals({ acked, ready }, { acked: 0, ready: 3 });
    assertEquals((await call("sub jobs --no-wait")).stdout, "1\n2\n3\n");
  });
});

Deno.test("flowmq sub --no-wait explains a message that a dead letter blocks", async () => {
  await withNode(async (call) => {
    await call("queue add jobs --max-deliveries 1");
    await call("pub jobs --key k", "a\nb\n");
    await call("sub jobs --count 1 --nack down");
    for (const flags of ["", " --count 1", " --exec cat"]) {
      const { code, stdout, stderr } = await call(`sub jobs --no-wait${flags}`);
      assertEquals([code, stdout], [ExitCode.ok, ""]);
      assertMatch(stderr.join(), /^flowmq: messages remain: jobs\/0\/1 .*jobs\/0\/0/);
    }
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
