import { assertEquals, assertMatch } from "@std/assert";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { DataDirectory } from "../../storage/mod.ts";
import { flowmq, withDirectory } from "../_testing.ts";
import { ExitCode } from "../terminal/exit_codes.ts";

/** A documentation address, which no machine has, so a node that passed the check would fail. */
const HOST = "192.0.2.1";

Deno.test("flowmq serve refuses an unsecured port beyond loopback, and creates nothing", async () => {
  const cases: [string, RegExp][] = [
    [`--listen ${HOST}:7400`, /--listen .* lacks TLS and authentication.*--nodes 192.0.2.1 /],
    [`--peer ${HOST}:7402`, /--peer .*secure init/],
    [`--http ${HOST}:7401`, /--http .*secure init/],
    [`--amqp ${HOST}:5672`, /--amqp .*secure init/],
    [`--amqp-plaintext ${HOST}:5672`, /--amqp-plaintext .*Use --amqp/],
    [`--node 1 --cluster 1=${HOST}:1,2=192.0.2.2:1`, /--nodes 192.0.2.1,192.0.2.2 /],
    [`--listen ${HOST}:7400 --join 127.0.0.1:1`, /secure join-token 192.0.2.1/],
  ];
  await withDirectory(async (directory) => {
    for (const [flags, expected] of cases) {
      const { code, stderr } = await flowmq(
        ["serve", "--data", `${directory}/data`, ...flags.split(" ")],
      );
      assertEquals(code, ExitCode.usage, flags);
      assertMatch(stderr.join(), expected);
      assertMatch(stderr.join(), /--insecure/);
    }
    assertEquals([...Deno.readDirSync(directory)], []);
  });
});

Deno.test("an unsecured member with data gets the steps that secure a running cluster", () =>
  withDirectory(async (data) => {
    const { files, random } = denoNodeRuntime();
    (await DataDirectory.open(files, data, { nodeId: 1, pid: Deno.pid, random })).close();
    const { code, stderr } = await flowmq(
      ["serve", "--data", data, "--node", "1", "--cluster", `1=${HOST}:1,2=192.0.2.2:1`],
    );
    assertEquals(code, ExitCode.usage);
    assertMatch(stderr.join("\n"), /First run .* with --insecure[^]*5\. Restart the nodes/);
  }));
