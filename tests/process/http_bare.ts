/**
 * The reference of `http_speed.ts`: a node's HTTP server, with a handler that only reads the body
 * and responds. Prints its URL.
 *
 * @module
 */

import { silentLogger } from "../../server/broker/common/logger.ts";
import { testLedger } from "../../server/broker/listeners/_testing.ts";
import { BufferPool } from "../../server/broker/listeners/buffer_pool.ts";
import { ConnectionRegistry } from "../../server/broker/listeners/connection_registry.ts";
import { Port } from "../../server/broker/listeners/port.ts";
import { json } from "../../server/ports/http/api/operation.ts";
import { readBytes } from "../../server/ports/http/common/body.ts";
import { defaultTimeouts, httpLimits } from "../../server/ports/http/common/limits.ts";
import type { Transport } from "../../server/ports/http/transport/exchange.ts";
import { Http1Connection } from "../../server/ports/http/transport/http1.ts";
import { MemoryLimit } from "../../server/ports/http/transport/memory.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { Scheduler } from "../../lib/runtime/scheduler.ts";

const { clock, listen } = denoNodeRuntime();
const transport: Transport = {
  clock,
  timeouts: defaultTimeouts,
  memory: new MemoryLimit(new BufferPool(httpLimits.bufferBytesDefault), clock),
  scheduler: new Scheduler(clock),
  async serve(exchange) {
    exchange.logIn(undefined);
    const body = await readBytes(exchange, httpLimits.jsonBytesMax).catch(() => undefined);
    await exchange.respond(json<unknown>({ byteLength: body?.length }, 201));
  },
  rejected() {},
};
const listener = listen({ hostname: "127.0.0.1", port: 0 });
void new Port(
  {
    name: "http",
    nodeId: 1,
    capacity: () => 1_000,
    ledger: testLedger(),
    registry: new ConnectionRegistry(),
    clock,
    log: silentLogger,
  },
  (connection) => new Http1Connection(connection, transport).run(),
).accept(listener);
console.log(`http://127.0.0.1:${listener.address.port}/`);
