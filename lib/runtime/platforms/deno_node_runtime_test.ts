import { assertEquals } from "@std/assert";
import "../../../tests/load_libc.ts";
import { acceptAll } from "../../../server/broker/listeners/accept.ts";
import { denoNodeRuntime } from "./deno_node_runtime.ts";
import { silentLogger } from "../../../server/broker/common/logger.ts";

/**
 * Connects and resets the connection at once, as health checks do. Deno's own sockets cannot do
 * that.
 */
function knock(port: number): void {
  const library = Deno.dlopen("libc.so.6", {
    socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
    setsockopt: { parameters: ["i32", "i32", "i32", "buffer", "u32"], result: "i32" },
    connect: { parameters: ["i32", "buffer", "u32"], result: "i32" },
    close: { parameters: ["i32"], result: "i32" },
  });
  const { socket, setsockopt, connect, close } = library.symbols;
  const [inet, stream, socketLevel, linger] = [2, 1, 1, 13];
  const fd = socket(inet, stream, 0);
  setsockopt(fd, socketLevel, linger, new Int32Array([1, 0]), 8);
  const address = new Uint8Array([inet, 0, port >> 8, port & 255, 127, 0, 0, 1, ...new Array(8)]);
  assertEquals(connect(fd, address, 16), 0);
  close(fd);
  library.close();
}

Deno.test({
  name: "a client that disconnects before accept causes no delay and no log line",
  ignore: Deno.build.os !== "linux",
  async fn() {
    const { listen, clock } = denoNodeRuntime();
    const listener = listen({ hostname: "127.0.0.1", port: 0 });
    for (let i = 0; i < 20; i++) knock(listener.address.port);
    using client = await Deno.connect({ ...listener.address });
    const told: string[] = [];
    // Timers never fire here, so a caller that waits would hang.
    const stoppedClock = { ...clock, setTimeout: () => 0 };
    const log = { ...silentLogger, error: (message: string) => told.push(message) };
    for await (const { stream } of acceptAll(listener, "test", stoppedClock, log)) {
      const { port } = client.localAddr;
      stream.close();
      if (stream.remoteAddress === `127.0.0.1:${port}`) break;
    }
    listener.close();
    assertEquals(told, []);
  },
});
