import { assertEquals, assertMatch } from "@std/assert";
import { CLIENT_DENO_MIN, DENO_VERSION, outdatedDenoMessage } from "./deno_version.ts";

Deno.test("versions are compared by number, and an unknown format is accepted", () => {
  const isOutdated = (running: string): boolean =>
    outdatedDenoMessage("2.9.11", running) !== undefined;
  const older = ["1.46.3", "2.8.20", "2.9.9", "2.9.10+abc1234"];
  const others = ["2.9.11", "2.9.11+abc1234", "2.9.100", "2.10.0", "3.0.0", "", "edge-1.2.3"];
  assertEquals([...older, ...others].filter(isOutdated), older);
});

/** Runs `code` in a Deno that reports `version`, and returns the exit code and all output. */
async function runAs(version: string, code: string, ...args: string[]): Promise<[number, string]> {
  const script = `Deno.version = { ...Deno.version, deno: "${version}" }; ${code}`;
  const result = await new Deno.Command(Deno.execPath(), {
    args: ["eval", "--quiet", script, ...args],
  }).output();
  return [result.code, new TextDecoder().decode(Uint8Array.of(...result.stdout, ...result.stderr))];
}

Deno.test("the program exits with one line on an older Deno", async () => {
  const main = `await (await import("${import.meta.resolve("../../../main.ts")}")).main();`;
  assertEquals(await runAs("2.9.10", main, "version"), [
    1,
    `flowmq: Deno 2.9.10 is too old: FlowMQ requires Deno ${DENO_VERSION} or later. ` +
    `Run "deno upgrade", or replace "deno" with "npx -y deno@${DENO_VERSION}"\n`,
  ]);
});

Deno.test("connect() rejects only a Deno that is too old for the client", async () => {
  // Nothing responds on this listener.
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const code = `const { connect } = await import("${import.meta.resolve("../../../mod.ts")}");
    await connect("127.0.0.1:${listener.addr.port}", { signal: AbortSignal.timeout(50) })
      .catch((error) => console.log(error.message));`;
  const [[, tooOld], [, accepted]] = await Promise.all([
    runAs("2.8.3", code),
    runAs(CLIENT_DENO_MIN, code),
  ]);
  assertMatch(tooOld, /^Deno 2.8.3 is too old: FlowMQ requires Deno 2.9.0 or later/);
  assertMatch(accepted, /time/i);
});
