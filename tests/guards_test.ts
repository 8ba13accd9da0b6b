import { assertMatch } from "@std/assert";
import { withDirectory } from "../cli/_testing.ts";
import { repositoryRoot } from "./paths.ts";

Deno.test("a test fails if it uses a default port or ./flowmq-data, even if it catches the error", () =>
  withDirectory(async (cwd) => {
    // The child has no network permission, so a broken guard still reaches no port.
    await Deno.writeTextFile(
      `${cwd}/a_test.js`,
      `const caught = (call) => async () => { try { await call(); } catch {} };
      Deno.test("listen", caught(() => Deno.listen({ hostname: "127.0.0.1", port: 7400 })));
      Deno.test("connect", caught(() => Deno.connect({ port: 7402 })));
      Deno.test("fetch", caught(() => fetch("http://127.0.0.1:7401/")));
      Deno.test("data", caught(() => Deno.readFile("flowmq-data/meta")));
      Deno.test("hang", { timeout: 50 }, () => new Promise((r) => setTimeout(r, 60_000)));
      Deno.test(function harmless() {});`,
    );
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["test", "-RE", "--no-check", `--preload=${repositoryRoot}tests/guards.ts`],
      cwd,
      env: { NO_COLOR: "1" },
    }).output();
    assertMatch(new TextDecoder().decode(stdout), /harmless \.\.\. ok[^]*1 passed \| 5 failed/);
  }));
