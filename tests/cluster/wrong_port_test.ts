import { assertRejects } from "@std/assert";
import { connect, ConnectionLostError } from "../../mod.ts";
import { HttpNode } from "./http_port.ts";

Deno.test("a client that confuses the HTTP port and the client port is told which it is", async () => {
  await using node = await HttpNode.startOnSockets();
  const httpPort = new URL(node.url).host;
  await assertRejects(() => connect(httpPort), ConnectionLostError, "this is an HTTP port");
  await assertRejects(
    () => connect(`http://${node.cluster.server()}`, { connectTimeoutMs: 300 }),
    ConnectionLostError,
    "If this is the client port",
  );
});
