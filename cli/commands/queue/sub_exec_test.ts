import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { connect } from "../../../mod.ts";
import { fastTerminal, flowmq, withDirectory, withNode } from "../../_testing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { MemoryTerminal } from "../../terminal/_memory_terminal.ts";
import { exists } from "../../terminal/paths.ts";
import { SteppedClock } from "../../terminal/_stepped_clock.ts";
import { until } from "../../../tests/waiting.ts";

Deno.test("flowmq sub --exec runs a command for each message, and settles by its exit code", async () => {
  await withNode(async (call) => {
    await call("queue add jobs --max-deliveries 2 --backoff 0ms");
    await call("pub jobs", "one\nbad\ntwo\n");
    const terminal = new MemoryTerminal();
    const command =
      'read job; echo "did $job"; test "$job" != bad || { echo no such user >&2; exit 3; }';
    const worker = call(["sub", "jobs", "--exec", command], terminal);
    await until("the bad job is dead", async () => {
      return (await call("queue dlq ls jobs")).stdout.includes("no such user");
    });
    await until("the others are done", () => {
      return Promise.resolve(
        ["did one", "did two"].every((text) => terminal.stdout.all.includes(text)),
      );
    });
    terminal.interrupt();
    assertEquals((await worker).code, ExitCode.ok);
    assertEquals(terminal.stdout.all.split("\n").toSorted(), [
      "",
      "did bad",
      "did bad",
      "did one",
      "did two",
    ]);
    const failed = terminal.stderr.lines.filter((line) => line.startsWith("flowmq:"));
    assertEquals(failed, Array(2).fill("flowmq: jobs/0/1 failed: exit code 3: no such user"));
    assertMatch((await call("queue dlq ls jobs")).stdout, /exit code 3: no such user/);
  });
});

Deno.test("flowmq sub --exec passes the whole message to the command, without shell interpolation", async () => {
  await withNode(async (call) => {
    const text = "$(echo hacked) `echo hacked` \"; echo hacked; '";
    await call(["pub", "jobs", text, "--key", text, "--header", `content-type:${text}`]);
    const terminal = new MemoryTerminal({
      variables: { MESSAGE_HEADER_OLD: "of another message" },
    });
    const command =
      'cat; printf "|%s" "$MESSAGE_KEY" "$MESSAGE_HEADER_CONTENT_TYPE" "$MESSAGE_HEADER_OLD" "$MESSAGE_ID" "$MESSAGE_DELIVERY_COUNT" "$MESSAGE_HEADERS"';
    const worker = call(["sub", "jobs", "--exec", command], terminal);
    const headers = JSON.stringify({ "content-type": text });
    const expected = [text, text, text, "", "jobs/0/0", "1", headers].join("|");
    await until(
      "the command has run",
      () => Promise.resolve(terminal.stdout.all.length >= expected.length),
    );
    terminal.interrupt();
    await worker;
    assertEquals(terminal.stdout.all, expected);
  });
});

Deno.test("after Ctrl-C, flowmq sub --exec lets running commands finish", async () => {
  await withDirectory(async (directory) => {
    await withNode(async (call) => {
      await call("pub jobs", "1\n2\n3\n4\n5\n");
      const clock = new SteppedClock("stopped");
      const terminal = new MemoryTerminal({ clock });
      const command = `echo begun; until test -e ${directory}/go; do sleep 0.05; done; echo done`;
      const worker = call(["sub", "jobs", "--exec", command, "--concurrency", "3"], terminal);
      const countInOutput = (text: string) => terminal.stdout.all.split(text).length - 1;
      await until("three commands run", () => countInOutput("begun") === 3);
      terminal.interrupt();
      // Wait longer than the 2.5 seconds after Ctrl-C at which other flowmq commands give up.
      await clock.advance(3_000);
      await Deno.writeTextFile(`${directory}/go`, "");
      assertEquals((await worker).code, ExitCode.ok);
      assertEquals([countInOutput("begun"), countInOutput("done")], [3, 3]);
      assert(terminal.stderr.lines.includes(
        "flowmq: waiting up to 20s for running commands; a second Ctrl-C stops them",
      ));
      assertEquals((await call("sub jobs --no-wait")).stdout, "4\n5\n");
    });
  });
});

Deno.test("flowmq sub --exec rejects printing flags, and creates its queue unless --no-create is given", async () => {
  const refused = async (...words: string[]) => (await flowmq(["sub", "jobs", ...words])).stderr[0];
  assertEquals(
    await refused("--exec", "cat", "--raw"),
    "flowmq: --exec and --raw are mutually exclusive",
  );
  assertEquals(await refused("--concurrency", "3"), "flowmq: --concurrency needs --exec or --post");
  assertMatch((await refused("--exec", " "))!, /--exec needs a shell command/);
  await withNode(async (call) => {
    assertEquals((await call("sub missing --exec cat --no-create")).code, ExitCode.notFound);
    assertEquals((await call("sub missing --exec cat --no-wait")).code, ExitCode.ok);
    assertEquals((await call("queue info missing")).code, ExitCode.ok);
  });
});

Deno.test("flowmq sub --exec exits with 4 when its queue is deleted", async () => {
  await withNode(async (call) => {
    const running = call("sub jobs --exec cat", fastTerminal());
    const isConsumed = async () =>
      /"consumers":(1|\[\{)/.test((await call("queue info jobs --json")).stdout);
    await until("the worker consumes", isConsumed);
    await call("queue rm jobs");
    assertEquals((await running).code, ExitCode.notFound);
  });
});

Deno.test("flowmq sub --release requeues messages without counting a failure", async () => {
  await withNode(async (call) => {
    await call("queue add jobs --max-deliveries 1");
    await call("pub jobs", "one\n");
    for (let i = 0; i < 2; i++) await call(["sub", "jobs", "--count", "1", "--release", "busy"]);
    await call(["sub", "jobs", "--count", "1", "--release", "busy", "--delay", "1h"]);
    assertEquals((await call("sub jobs --no-wait")).stdout, "");
    assertMatch((await call("queue info jobs")).stdout, /1 delayed|delayed +1/);
  });
});

Deno.test("flowmq sub --exec ends after --count messages, or with --no-wait when nothing is ready", async () => {
  await withNode(async (call) => {
    await call("queue add jobs --partitions 3");
    await call("pub jobs", "1\n2\n3\n4\n5\n");
    const run = (...words: string[]) => call(["sub", "jobs", "--exec", "cat; echo", ...words]);
    const two = await run("--count", "2", "--concurrency", "5");
    assertEquals([two.code, two.stdout.trim().split("\n").length], [ExitCode.ok, 2]);
    const rest = await run("--no-wait");
    assertEquals([rest.code, rest.stdout.trim().split("\n").length], [ExitCode.ok, 3]);
    assertEquals((await run("--no-wait", "--fail-empty")).code, ExitCode.nothingCame);
  });
});

Deno.test("--count does not start the grace period of flowmq sub --exec", async () => {
  await withNode(async (call) => {
    await call("pub jobs x");
    const command = "sleep 0.3; echo done";
    const result = await call(["sub", "jobs", "--exec", command, "--count", "1", "--grace", "0s"]);
    assertEquals([result.code, result.stdout], [ExitCode.ok, "done\n"]);
  });
});

Deno.test("a command that exits with 0 on SIGTERM has its message released, not acked", async () => {
  await withNode(async (call) => {
    await call("queue add jobs --max-deliveries 1");
    await call("pub jobs x");
    const terminal = new MemoryTerminal();
    const command = "trap 'exit 0' TERM; echo begun; while :; do sleep 0.05; done";
    const worker = call(["sub", "jobs", "--exec", command, "--grace", "100ms"], terminal);
    await until("the command runs", () => terminal.stdout.all.includes("begun"));
    terminal.interrupt();
    assertEquals((await worker).code, ExitCode.interrupted);
    assertMatch(terminal.stderr.lines.at(-1)!, /released 1 message whose command did not finish/);
    assertEquals((await call("sub jobs --no-wait")).stdout, "x\n");
  });
});

Deno.test("a finite run of flowmq sub --exec fails unless each job's last attempt succeeded", () =>
  withNode(async (call) => {
    const run = (command: string, ...flags: string[]) =>
      call(["sub", "jobs", "--exec", command, ...flags]);
    await call("queue add jobs --backoff 0ms --max-deliveries 2");
    await call("pub jobs x");
    assertEquals((await run("$MESSAGE_LAST_ATTEMPT", "--count", "2")).code, ExitCode.ok);
    await call("pub jobs", "true\nfalse\n");
    const { code, stderr } = await run("sh", "--no-wait");
    assertEquals([code, stderr.at(-1)], [ExitCode.failed, "flowmq: 1 job did not succeed"]);
  }));

Deno.test("in a default queue, a command with large output completes its job, or replies", () =>
  withNode(async (call) => {
    const work = () => call(["sub", "jobs", "--exec", "head -c 100000 /dev/zero", "--count", "1"]);
    await call("pub jobs x");
    assertEquals((await work()).code, ExitCode.ok);
    const { stderr } = await call("job wait jobs/0/0");
    assertMatch(stderr.join(), /was completed, but .*the result has 100,000 bytes/);
    const [, request] = await Promise.all([work(), call("request jobs x --raw")]);
    assertEquals(request.stdout.length, 100_000);
  }));

Deno.test("flowmq sub --exec replies to a request with stdout", async () => {
  await withNode(async (call) => {
    const run = async (command: string) => {
      const [worker, request] = await Promise.all([
        call(["sub", "jobs", "--exec", command, "--count", "1"]),
        call("request jobs hello"),
      ]);
      return { worker, request };
    };
    const replied = await run("tr a-z A-Z");
    assertEquals([replied.request.stdout, replied.worker.stdout], ["HELLO\n", ""]);
    const large = await run("head -c 2000000 /dev/zero");
    assertMatch(large.request.stderr.join(), /the reply has 2,000,000 bytes/);
  });
});

Deno.test("flowmq sub --exec releases a message whose output cannot be written, and exits with 1", async () => {
  await withNode(async (call) => {
    await call("queue add jobs --max-deliveries 1");
    await call("pub jobs", "1\n2\n3\n");
    const [closed, full] = [new MemoryTerminal(), new MemoryTerminal()];
    closed.stdout.isClosed = true;
    full.stdout.write = () => Promise.reject(new Error("No space left on device"));
    for (const terminal of [closed, full]) {
      const { code, stderr } = await call(
        "sub jobs --no-wait --exec cat --concurrency 2",
        terminal,
      );
      assertEquals(code, ExitCode.failed);
      assertMatch(stderr.join("\n"), /^flowmq: cannot write to stdout: .* redelivered$/);
    }
    const { stdout } = await call("sub jobs --count 3");
    assertEquals(stdout.trim().split("\n").toSorted(), ["1", "2", "3"]);
  });
});

Deno.test("SIGTERM to a command is a failed attempt, unless sub is shutting down too", async () => {
  await withNode(async (call) => {
    await call("queue add jobs --max-deliveries 1");
    await call("pub jobs x");
    const terminal = new MemoryTerminal();
    const worker = call(["sub", "jobs", "--exec", "echo $$; exec sleep 600"], terminal);
    await until("the command runs", () => terminal.stdout.lines.length > 0);
    Deno.kill(Number(terminal.stdout.lines[0]), "SIGTERM");
    terminal.interrupt();
    assertEquals((await worker).code, ExitCode.interrupted);
    assertMatch(terminal.stderr.lines.at(-1)!, /released 1 message whose command got SIGTERM/);
    const alone = await call(["sub", "jobs", "--count", "1", "--exec", "kill $$"]);
    assertEquals(alone.stderr, [
      "flowmq: jobs/0/0 failed: killed by SIGTERM",
      "flowmq: 1 job did not succeed",
    ]);
  });
});

Deno.test("--job-timeout stops a command's process group before the attempt fails", () =>
  withDirectory((directory) =>
    withNode(async (call) => {
      await call("pub jobs x");
      // The child has closed its output, and outlives the shell.
      const onTerm = "touch signaled; until test -e go; do sleep 0.02; done; touch stopped; exit";
      const child = `trap '${onTerm}' TERM; touch ready; while :; do sleep 0.02; done`;
      const command = `cd ${directory}; (${child}) >/dev/null 2>&1 & wait`;
      const flags = ["--count", "1", "--job-timeout", "300ms"];
      const clock = new SteppedClock("stopped");
      const terminal = new MemoryTerminal({ clock });
      const worker = call(["sub", "jobs", "--exec", command, ...flags], terminal);
      const childIs = (state: string) =>
        until(`the child is ${state}`, () => exists(`${directory}/${state}`));
      await childIs("ready");
      await clock.advance(300);
      await childIs("signaled");
      await clock.advance(1_000);
      assertEquals(terminal.stderr.lines, []);
      assertMatch((await call("job get jobs/0/0")).stdout, /state +running/);
      Deno.writeTextFileSync(`${directory}/go`, "");
      await childIs("stopped");
      clock.pace = "fast";
      const { code, stderr } = await worker;
      assertEquals(code, ExitCode.failed);
      assertEquals(stderr, [
        "flowmq: jobs/0/0 failed: The job timed out after 300 ms",
        "flowmq: 1 job did not succeed",
      ]);
    })
  ));

Deno.test("a command gets the trace context of its message", () =>
  withNode(async (call) => {
    await call("pub jobs x --header traceparent:parent --header tracestate:a=1");
    const command = 'echo "$TRACEPARENT $TRACESTATE"';
    const { stdout } = await call(["sub", "jobs", "--exec", command, "--count", "1"]);
    assertEquals(stdout, "parent a=1\n");
  }));

Deno.test("canceling a job stops its command", () =>
  withNode(async (call) => {
    await call("pub jobs x");
    const terminal = new MemoryTerminal();
    const worker = call(
      ["sub", "jobs", "--exec", "echo begun; exec sleep 600", "--count", "1"],
      terminal,
    );
    await until("the command runs", () => terminal.stdout.all.includes("begun"));
    await call("job cancel jobs/0/0");
    const { code, stderr } = await worker;
    assertEquals([code, stderr], [ExitCode.ok, ["flowmq: jobs/0/0 was canceled"]]);
  }));

Deno.test("flowmq sub --exec --count exits with 1 if a lost lease has stopped its command", () =>
  withNode(async (call) => {
    await call("pub jobs x");
    const terminal = new MemoryTerminal();
    const worker = call(
      ["sub", "jobs", "--exec", "echo begun; exec sleep 10", "--count", "1", "--lease", "1s"],
      terminal,
    );
    await until("the command runs", () => terminal.stdout.all.includes("begun"));
    await call("queue purge jobs --leased");
    const { code, stderr } = await worker;
    assertEquals([code, stderr.at(-1)], [ExitCode.failed, "flowmq: 1 job did not succeed"]);
  }));

Deno.test("stdout is printed, and becomes the result if the queue keeps results", () =>
  withNode(async (call, server) => {
    await using client = await connect(server);
    const run = (command: string, count = 1) =>
      call(["sub", "jobs", "--exec", command, "--count", `${count}`]);
    await call("pub jobs", "unlimited\nretried\nlarge\n");
    assertEquals((await run("head -c 2000000 /dev/zero")).stderr, []);

    await call(
      "queue edit jobs --max-result-bytes 5 --max-deliveries 2 --backoff 0ms",
    );
    const retried = await run("echo $MESSAGE_LAST_ATTEMPT; $MESSAGE_LAST_ATTEMPT", 2);
    assertEquals(
      [retried.stdout, await client.waitForJob("jobs/0/1")],
      ["false\ntrue\n", "true\n"],
    );

    assertEquals((await run("echo large")).stdout, "large\n");
    const error = "was completed, but its result is not stored";
    await assertRejects(() => client.waitForJob("jobs/0/2"), Error, error);

    const [, request] = await Promise.all([run("echo text"), call("request jobs x")]);
    assertEquals(request.stdout, "text\n\n");
  }));
