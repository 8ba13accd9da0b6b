/**
 * Runs a simulator or a test in a copy of the sources, and interprets its result.
 *
 * @module
 */

import { BATCH_FLAGS } from "../../lib/runtime/platforms/v8_flags.ts";
import type { NamedTest, SimulatorName } from "./mutant.ts";
import type { SeedResult } from "./seed_search.ts";

/** The result of a simulator or a test. */
export interface Verdict {
  /** A `broken` run did not start or did not finish, which does not count as a kill. */
  readonly kind: "failed" | "passed" | "broken";
  /** The violation, or the reason why the run is broken. */
  readonly message?: string;
  /** The last seed that a simulator ran. */
  readonly seed?: number;
  /** The number of seeds that a simulator ran. */
  readonly seeds?: number;
}

/** The timeout for one seed or one test file. It is long, because it only has to end a hang. */
const TIMEOUT_MS = 900_000;

const MODEL_RUNS = 2_000;

/** Runs the seeds in order, until one fails. */
export async function runSimulator(
  root: string,
  simulator: SimulatorName,
  seeds: readonly number[],
): Promise<Verdict> {
  if (seeds.length === 0) return broken("No seed has the features that the mutant needs");
  const script = `${root}tests/mutants/seed_search.ts`;
  const child = spawnDeno(root, [
    "run",
    "-A",
    BATCH_FLAGS,
    script,
    simulator,
    ...seeds.map(String),
  ]);
  const stderr = new Response(child.stderr).text();
  using watchdog = new Watchdog(child);
  const results: SeedResult[] = [];
  for await (const line of linesOf(child.stdout)) {
    watchdog.reset();
    results.push(JSON.parse(line) as SeedResult);
  }
  const { success } = await child.status;
  const running = `Seed ${seeds[results.length]}`;
  if (watchdog.hasFired) return broken(`${running} did not end in ${TIMEOUT_MS} ms`);
  if (!success) return broken(`${running} crashed the simulator: ${await stderr}`);
  const { seed, found } = results.at(-1)!;
  if (found === undefined) return { kind: "passed", seed, seeds: results.length };
  // Code that cannot run is not a valid mutant.
  if (/^(Reference|Syntax)Error$/.test(found.error)) return broken(found.message);
  return { kind: "failed", message: found.message, seed, seeds: results.length };
}

/** Runs the tests in order, until one fails. */
export async function runTest(root: string, { file, name }: NamedTest): Promise<Verdict> {
  const child = spawnDeno(root, [
    "test",
    "-A",
    "--no-check",
    BATCH_FLAGS,
    "--fail-fast",
    `--preload=${root}tests/mutants/property_test_preload.ts`,
    ...(name === undefined ? [] : [`--filter=${name}`]),
    root + file,
  ]);
  using watchdog = new Watchdog(child);
  const { success, stdout, stderr } = await child.output();
  if (watchdog.hasFired) return broken(`${file} did not end in ${TIMEOUT_MS} ms`);
  const text = new TextDecoder().decode(stdout);
  if (success && /\| [1-9]\d* passed/.test(text)) return { kind: "passed" };
  // A test file that could not be loaded names no failed test, and does not count as a kill.
  // An error in a promise that a test does not await cancels that test.
  const test = (/\n FAILURES\s+(.*) => /.exec(text) ?? /^(.*) \.\.\. cancelled /m.exec(text))?.[1];
  if (test === undefined || /\b(Reference|Syntax)Error\b/.test(text)) {
    return broken(text + new TextDecoder().decode(stderr));
  }
  return { kind: "failed", message: `"${test}": ${failureIn(text)}` };
}

/** Type-checks files. Returns `undefined` if they have no errors. */
export async function checkTypes(
  root: string,
  files: readonly string[],
): Promise<Verdict | undefined> {
  const { success, stderr } = await spawnDeno(root, ["check", ...files]).output();
  return success ? undefined : broken(new TextDecoder().decode(stderr));
}

function spawnDeno(root: string, args: string[]): Deno.ChildProcess {
  return new Deno.Command(Deno.execPath(), {
    args,
    cwd: root,
    env: { NO_COLOR: "1", FLOWMQ_MODEL_RUNS: String(MODEL_RUNS) },
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
}

/** Kills a process after `TIMEOUT_MS` without a reset. */
class Watchdog implements Disposable {
  hasFired = false;
  readonly #child: Deno.ChildProcess;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(child: Deno.ChildProcess) {
    this.#child = child;
    this.reset();
  }

  reset(): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      this.hasFired = true;
      this.#child.kill("SIGKILL");
    }, TIMEOUT_MS);
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
  }
}

/** Extracts the failure from a test's output, preferring its cause. */
function failureIn(text: string): string {
  const messages = [...text.matchAll(/^(?:error|Caused by|Got error): +(.*)$/gm)]
    .map(([, message]) => message!);
  return messages.at(-1) ?? "failed";
}

async function* linesOf(stream: ReadableStream<Uint8Array>): AsyncIterable<string> {
  let rest = "";
  for await (const text of stream.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split("\n");
    rest = lines.pop()!;
    yield* lines;
  }
}

function broken(message: string): Verdict {
  return { kind: "broken", message };
}
