import { assertEquals, assertStringIncludes } from "@std/assert";
import { withNode } from "../_testing.ts";
import { TestCluster } from "../../tests/cluster/test_cluster.ts";
import { selfCommand } from "../local_cluster/self_command.ts";

const TRACEPARENT = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

/** Runs Deno with its tracing on, and returns all output, which includes the spans. */
async function runTraced(args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: [...args],
    env: { OTEL_DENO: "true", OTEL_EXPORTER_OTLP_PROTOCOL: "console" },
  }).output();
  const output = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
  assertEquals(code, 0, output);
  return output;
}

Deno.test("with OTEL_DENO, sub --post sends the message's traceparent and exports no URL", () =>
  withNode(
    async (call, server) => {
      const traceparents: (string | null)[] = [];
      await using endpoint = Deno.serve(
        { hostname: "127.0.0.1", port: 0, onListen() {} },
        (request) => {
          traceparents.push(request.headers.get("traceparent"));
          return new Response(null, { status: 204 });
        },
      );
      const url = `http://127.0.0.1:${endpoint.addr.port}/private-path?token=private-value`;
      await call(`pub jobs traced --header traceparent:${TRACEPARENT}`);
      await call("pub jobs untraced");
      const sub = [
        "sub",
        "jobs",
        "--post",
        url,
        "--count=2",
        "--concurrency=1",
        "--server",
        server,
      ];
      const output = await runTraced([...selfCommand().args, ...sub]);
      assertEquals(traceparents, [TRACEPARENT, null]);
      assertEquals(output.match(/.*(private|SPAN).*/g), null);
      // These variables do export the URL of an ordinary request.
      assertStringIncludes(await runTraced(["eval", `await fetch("${url}")`]), "private-value");
    },
    {},
    TestCluster.startOnSockets,
  ));
