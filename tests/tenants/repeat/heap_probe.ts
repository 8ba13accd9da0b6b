/**
 * Preloaded into a node, so that the product needs no endpoint for tests. Each thread listens on a
 * Unix socket, and responds to a connection with its live memory after a garbage collection.
 *
 * @module
 */

const folder = Deno.env.get("HEAP_PROBE_FOLDER");
const listener = Deno.listen({
  transport: "unix",
  path: `${folder}/${Deno.pid}-${crypto.randomUUID().slice(0, 8)}`,
});
listener.unref();

// Deno does not preload modules into workers.
globalThis.Worker = class extends Worker {
  constructor(module: string | URL, options?: WorkerOptions) {
    const code = [import.meta.url, module].map((url) => `import ${JSON.stringify(url)};`).join("");
    super(`data:text/javascript,${encodeURIComponent(code)}`, options);
  }
};

async function serve(): Promise<void> {
  const { gc } = globalThis as unknown as { gc(options?: { type: "minor" }): void };
  for await (const socket of listener) {
    gc();
    // Dead array buffers count as external memory until the next collection starts.
    gc({ type: "minor" });
    const { heapUsed, external } = Deno.memoryUsage();
    await socket.write(new TextEncoder().encode(`${heapUsed + external}`)).catch(() => {});
    socket.close();
  }
}

void serve();
