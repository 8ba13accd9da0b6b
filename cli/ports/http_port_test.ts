import { assertEquals, assertRejects } from "@std/assert";
import { ListenError, silentLogger, startNode } from "../../server/broker/mod.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { HttpPort } from "./http_port.ts";

Deno.test("HttpPort binds the configured address, and fails if the port is in use", async () => {
  const runtime = denoNodeRuntime();
  const dataDirectory = await Deno.makeTempDir();
  const free = { hostname: "127.0.0.1", port: 0 };
  const config = {
    nodeId: 1,
    cluster: [{ id: 1, peerAddress: free }],
    dataDirectory,
    listen: free,
    peerListen: free,
    log: silentLogger,
  };
  const node = await startNode(config, runtime);
  const port = (listen: Deno.NetAddr | typeof free) =>
    new HttpPort(runtime, config, { listen, isOff: false, origins: [] });
  const taken = port({ ...node.clientAddress });
  await assertRejects(() => taken.open(node), ListenError, "Cannot listen on");
  const http = port(free);
  await http.open(node);
  const dashboard = `http://127.0.0.1:${http.address!.port}/`;
  assertEquals(await http.urls(), { dashboard, client: `${dashboard}client.js` });
  const response = await fetch(`http://127.0.0.1:${http.address!.port}/nothing`);
  assertEquals(response.status, 404);
  await response.body?.cancel();
  await http.close();
  await node.stop();
  await Deno.remove(dataDirectory, { recursive: true });
});
