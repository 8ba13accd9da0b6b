import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { MemoryTerminal } from "../terminal/_memory_terminal.ts";
import { exists } from "../terminal/paths.ts";
import { sleep } from "../terminal/waiting.ts";
import { until } from "../../tests/waiting.ts";
import { OutputLostError, runShellJob, type ShellMessage } from "./shell_job.ts";
import type { Delivery } from "../../mod.ts";
import type { JobHandler } from "./job_handler.ts";
import { JobOutput } from "./job_output.ts";
import { shellHandler } from "./shell_handler.ts";
import { SteppedClock } from "../terminal/_stepped_clock.ts";

const message: ShellMessage = {
  id: "jobs/0/0",
  jobId: "jobs/0/0",
  batchId: undefined,
  isLastAttempt: false,
  queue: "jobs",
  key: "a\0b",
  headers: { long: "x".repeat(200_000) },
  deliveryCount: 1,
  publishedAt: new Date(0),
  body: new TextEncoder().encode("x".repeat(200_000)),
};
const never = new AbortController().signal;

Deno.test("a command need not read its stdin, and values that no variable can hold are omitted", async () => {
  const terminal = new MemoryTerminal();
  await runShellJob(
    'printf %s "$MESSAGE_KEY$MESSAGE_HEADER_LONG$MESSAGE_ID"',
    message,
    never,
    terminal,
  );
  assertEquals(terminal.stdout.all, "jobs/0/0");
  assertMatch(terminal.stderr.all, /left MESSAGE_HEADER_LONG, MESSAGE_KEY, MESSAGE_HEADERS empty/);
});

Deno.test("the end of stderr becomes the failure reason", async () => {
  const terminal = new MemoryTerminal({ clock: new SteppedClock() });
  const command = 'for i in $(seq 1000); do echo "line $i: größer" >&2; done; exit 7';
  const { message: text } = await assertRejects(
    () => runShellJob(command, message, never, terminal),
    Error,
    "exit code 7: ",
  );
  assertEquals([text.endsWith("line 1000: größer"), text.length < 1_024], [true, true]);
  assertEquals(terminal.stderr.lines.filter((line) => line.startsWith("line")).length, 1_000);
});

Deno.test("aborting a command terminates it and its child processes", async () => {
  const clock = new SteppedClock("stopped");
  const terminal = new MemoryTerminal({ clock });
  const end = new AbortController();
  const running = runShellJob(
    "(trap 'echo terminated; exit' TERM; echo begun; while :; do sleep 0.02; done) & wait",
    message,
    end.signal,
    terminal,
  );
  const failure = assertRejects(() => running, Error, "killed by SIGTERM");
  await until("the command runs", () => terminal.stdout.all.includes("begun"));
  end.abort();
  await until("the child gets SIGTERM", () => terminal.stdout.all.includes("terminated"));
  // The process group exists until the system reaps the orphan, which can take seconds.
  clock.pace = "fast";
  await failure;
});

Deno.test("a command that ignores SIGTERM is killed, even if its shell has exited", async () => {
  const terminal = new MemoryTerminal({ clock: new SteppedClock("fast") });
  const end = new AbortController();
  const loop = "trap '' TERM; echo begun; while :; do echo alive; sleep 0.05; done";
  const failures = Promise.all(
    [[loop, "SIGKILL"], [`(${loop}) & wait`, "SIGTERM"]].map(([command, name]) =>
      assertRejects(
        () => runShellJob(command!, message, end.signal, terminal),
        Error,
        `killed by ${name}`,
      )
    ),
  );
  await until("the commands run", () => terminal.stdout.all.split("begun").length === 3);
  end.abort();
  await failures;
  const output = terminal.stdout.all;
  await sleep(300);
  assertEquals(terminal.stdout.all, output);
});

Deno.test("a job waits for a slow reader of its output, and fails if the last write does", async () => {
  const write = async () => {
    await sleep(800);
    throw new Error("No space left on device");
  };
  const terminal = {
    stdout: { write },
    stderr: new MemoryTerminal().stderr,
    variableNames: () => [],
  };
  await assertRejects(() => runShellJob("echo result", message, never, terminal), OutputLostError);
});

/** Runs a command whose stdout is the job's result. */
function resultOf(command: string, terminal: MemoryTerminal, waitMs: number): Promise<unknown> {
  return run(shellHandler(command, undefined, terminal, waitMs), terminal);
}

function run(handler: JobHandler, terminal: MemoryTerminal, key = ""): Promise<unknown> {
  return handler.run({
    job: { ...message, key, headers: {}, body: new Uint8Array() } as unknown as Delivery,
    signal: never,
    stopping: never,
    output: new JobOutput(false, 100),
    print: (bytes) => terminal.stdout.write(bytes),
  });
}

Deno.test("a result includes output that arrives after the shell has exited", async () => {
  const terminal = new MemoryTerminal();
  assertEquals(await resultOf("printf a; (sleep 0.7; printf b) &", terminal, 60_000), "ab");
  assertEquals(terminal.stderr.all, "");
});

Deno.test("a result that may be incomplete causes a warning", async () => {
  const terminal = new MemoryTerminal();
  const file = await Deno.makeTempFile();
  const daemon = `while [ -e ${file} ]; do sleep 0.02; done; exec >&-; : > ${file}`;
  await resultOf(`exec 2>&-; (${daemon}) &`, terminal, 10);
  await Deno.remove(file);
  await until("the daemon has closed stdout", () => exists(file));
  await Deno.remove(file);
  assertMatch(terminal.stderr.all, /the result of jobs\/0\/0 may be incomplete/);
});

Deno.test("one job's daemon does not shorten the wait for a later job's output", async () => {
  const terminal = new MemoryTerminal();
  const dir = await Deno.makeTempDir();
  const handler = shellHandler('exec 2>&-; eval "$MESSAGE_KEY"', undefined, terminal, 600);
  const gate = `while [ ! -e ${dir}/end ]; do sleep 0.05; done`;
  try {
    for (const name of ["a", "b"]) {
      await run(handler, terminal, `printf head; (${gate}; exec >&-; : > ${dir}/${name}) &`);
    }
  } finally {
    await Deno.mkdir(`${dir}/end`);
    for (const name of ["a", "b"]) {
      await until("the daemon has closed stdout", () => exists(`${dir}/${name}`));
    }
    await Deno.remove(dir, { recursive: true });
  }
  assertEquals(terminal.stderr.all.match(/(?<=still open )\w+/g), ["600ms", "600ms"]);
});

Deno.test("the job timeout limits the command, and not the wait for its stdout", async () => {
  const terminal = new MemoryTerminal();
  const slow = shellHandler("trap 'exit 0' TERM; sleep 60 & wait", 100, terminal);
  await assertRejects(() => run(slow, terminal), Error, "timed out after 100 ms");
  // On a loaded machine the shell itself can time out, so the timeout grows.
  let result: unknown;
  for (const seconds of [1, 4, 16]) {
    const command = `exec 2>&-; (sleep ${seconds}.5; printf ok) &`;
    result ??= await run(shellHandler(command, seconds * 1_000, terminal, 60_000), terminal).catch(
      () => {},
    );
  }
  assertEquals(result, "ok");
});
