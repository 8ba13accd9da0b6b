/**
 * Preloaded by every test suite. Gives each test a timeout, and fails a test that uses a default
 * port or the default data directory, which belong to the node that `deno task start` runs.
 *
 * The guarded call throws, and the test fails even if the code under test catches that error. Child
 * processes and workers are not guarded; `.ci/run` covers them by running a node beside the tests.
 *
 * Deno reports this file as the location of every test, and the test runner loads many files into
 * one isolate. The name of each test therefore starts with its file and line, and its time is added
 * to that file's.
 *
 * @module
 */

import { Server, Socket } from "node:net";
import { resolve, sep } from "node:path";
import { cpuUsage } from "node:process";
import { realMs } from "../testing/real_time.ts";
import "./load_libc.ts";
import { fromFileUrl, repositoryRoot } from "./paths.ts";
import type { FileTime } from "./runner/file_times.ts";

const DEFAULT_PORTS: ReadonlySet<number> = new Set([7400, 7401, 7402]);
const DEFAULT_DATA = resolve("flowmq-data");

/** Tests in these folders build or install programs first. */
const isSlow = /\/tests\/(process|released|faults|browser|runtimes|sqs)\//.test(Deno.mainModule);
/** These compute for up to a minute, and get a small part of a core while other suites run. */
const LONG_SEARCHES =
  /^tests\/(simulation\/simulation|random\/random)_test|\/(model|shard_store_crash)_test/;

/** The timeout only has to end a hang. */
function timeoutMsOf(file: string): number {
  return (isSlow || LONG_SEARCHES.test(file) ? 20 : 5) * 60_000;
}

const violations: Error[] = [];

/** The time that the tests of each file have taken in this isolate. */
export const fileTimes: Record<string, FileTime> = {};

/** Starts to measure a test. @returns The function that ends the measurement. */
function measure(file: string): () => void {
  const [startMs, start] = [realMs(), cpuUsage()];
  return () => {
    const { user, system } = cpuUsage(start);
    const { wallMs, cpuMs } = fileTimes[file] ?? { wallMs: 0, cpuMs: 0 };
    fileTimes[file] = {
      wallMs: wallMs + Math.round(realMs() - startMs),
      cpuMs: cpuMs + Math.round((user + system) / 1_000),
    };
  };
}

function forbid(problem: string): never {
  const error = new Error(`The test uses ${problem}`);
  violations.push(error);
  throw error;
}

/** Accepts a port, or options with a port; `node:net` also passes its arguments as an array. */
function checkPort(target: unknown): void {
  if (Array.isArray(target)) return checkPort(target[0]);
  const { port: given = target, host, hostname = host } = Object(target);
  // An address from `ownHost()` belongs to the test, with all of its ports.
  if (/^127\.[1-9]/.test(hostname ?? "")) return;
  const port = Number(given);
  if (DEFAULT_PORTS.has(port)) forbid(`the default port ${port}. Take one from freePorts().`);
}

function checkUrl(target: unknown): void {
  checkPort(URL.parse(target instanceof Request ? target.url : String(target)));
}

function checkPath(target: unknown): void {
  const path = resolve(target instanceof URL ? fromFileUrl(target) : String(target));
  if (`${path}${sep}`.startsWith(DEFAULT_DATA + sep)) {
    forbid(`${path}. Pass a temporary directory with --data.`);
  }
}

/** Checks the first argument of functions or constructors before each call. */
function guard(owner: object, names: readonly string[], check: (first: unknown) => void): void {
  for (const name of names) {
    const guarded = new Proxy(Reflect.get(owner, name), {
      apply(target, self, args): unknown {
        check(args[0]);
        return Reflect.apply(target, self, args);
      },
      construct(target, args, newTarget): object {
        check(args[0]);
        return Reflect.construct(target, args, newTarget);
      },
    });
    Object.defineProperty(owner, name, { value: guarded, writable: true, configurable: true });
  }
}

guard(Deno, ["listen", "listenTls", "serve", "connect", "connectTls"], checkPort);
guard(Server.prototype, ["listen"], checkPort);
guard(Socket.prototype, ["connect"], checkPort);
guard(globalThis, ["fetch", "WebSocket"], checkUrl);
const fileCalls = "open mkdir readDir readFile readTextFile writeFile writeTextFile remove rename";
guard(Deno, fileCalls.split(" ").flatMap((name) => [name, `${name}Sync`]), checkPath);

/** The file and line that is registering a test, as a prefix for the test's name. */
function filePrefix(): string {
  const url = /file:\S+_test\.[jt]sx?:\d+/.exec(new Error().stack ?? "")?.[0];
  return url === undefined ? "" : `${fromFileUrl(new URL(url)).replace(repositoryRoot, "")}: `;
}

/** Merges the overloads of `Deno.test()`: a name, options and a function, each of them optional. */
function definitionOf(args: readonly unknown[]): Deno.TestDefinition {
  const parts = args.map((arg) => {
    return typeof arg === "string" ? { name: arg } : typeof arg === "function" ? { fn: arg } : arg;
  });
  const definition: Deno.TestDefinition = Object.assign({}, ...parts);
  const { fn, name = fn.name, timeout } = definition;
  const prefix = filePrefix();
  return {
    ...definition,
    name: prefix + name,
    timeout: timeout || timeoutMsOf(prefix),
    async fn(context: Deno.TestContext): Promise<void> {
      let violation: Error | undefined;
      const endMeasurement = measure(prefix.split(":")[0]!);
      try {
        await fn(context);
      } finally {
        endMeasurement();
        [violation] = violations.splice(0);
      }
      if (violation !== undefined) throw violation;
    },
  };
}

Object.defineProperty(Deno, "test", {
  value: new Proxy(Deno.test, { apply: (test, _self, args) => test(definitionOf(args)) }),
});
