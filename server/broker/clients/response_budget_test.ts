import { assertEquals } from "@std/assert";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import type { Frame } from "../../../lib/wire/mod.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { ResponseBudget } from "./response_budget.ts";

const frame = { shard: 0, correlationId: 1 } as Frame;

function setUp() {
  const time = { ms: 0, timers: [] as (() => void)[] };
  const budget = new ResponseBudget({
    monotonic: () => time.ms,
    setTimeout: (callback: () => void) => time.timers.push(callback),
  } as unknown as Clock);
  /** A client that takes its responses only when the test says so. */
  const connect = (tokenHash = "shop") => {
    let taken = Promise.withResolvers<void>();
    const client = {
      tokenHash,
      closed: false,
      responses: 0,
      send: () => void client.responses++,
      flushed: () => taken.promise,
      take() {
        taken.resolve();
        taken = Promise.withResolvers();
        return runMicrotasks();
      },
      read(count: number, bytes: number, cpuMs = 0) {
        const reply = { kind: "received", endsAtMs: 0, deliveries: new Uint8Array(bytes) } as const;
        for (let i = 0; i < count; i++) {
          budget.whenFits(link, frame, "received", (end) => {
            time.ms += cpuMs;
            budget.send(link, frame, reply);
            end();
          });
        }
        return client;
      },
    };
    const link = client as unknown as ClientLink;
    return client;
  };
  return { budget, connect, time };
}

function runMicrotasks(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}

Deno.test("reads pause while the client does not take its large responses", async () => {
  const { connect } = setUp();
  const client = connect().read(100, 3 << 20);
  assertEquals([client.responses, connect().read(1, 1).responses], [2, 1]);
  await client.take();
  assertEquals(client.responses, 4);
  client.closed = true;
  await client.take();
  assertEquals(client.responses, 4);
});

Deno.test("small responses do not block, and requests beyond the queue limit are rejected", async () => {
  const client = setUp().connect().read(1, 5 << 20).read(20_001, 1);
  assertEquals(client.responses, 2);
  await client.take();
  assertEquals(client.responses, 20_002);
});

Deno.test("the clients of a token share a limit, which other tokens and kinds do not", async () => {
  const { budget, connect, time } = setUp();
  const clients = Array.from({ length: 60 }, () => connect().read(1, 1 << 20));
  const served = () => clients.filter(({ responses }) => responses > 0).length;
  assertEquals([served(), connect("bank").read(1, 1 << 20).responses], [16, 1]);
  let isBuilt = false;
  budget.whenFits(clients[0] as unknown as ClientLink, frame, "jobFound", () => isBuilt = true);
  assertEquals(isBuilt, true);
  await Promise.all(clients.map((client) => client.take()));
  assertEquals(served(), 32);
  // Stalled clients stop counting.
  time.ms += 10_000;
  connect().read(1, 1);
  assertEquals(served(), 48);
});

Deno.test("slow reads pause after a time slice, and connections then take turns", async () => {
  const { connect, time } = setUp();
  const clients = ["shop", "shop", "bank"].map((token) => connect(token).read(100, 1, 1));
  assertEquals(clients.map(({ responses }) => responses), [4, 0, 4]);
  time.timers.pop()!();
  await runMicrotasks();
  // The loop was busy during the first pause of shop, so that takes another turn.
  time.timers.shift()!();
  await runMicrotasks();
  time.timers.pop()!();
  await runMicrotasks();
  assertEquals(clients.map(({ responses }) => responses), [6, 2, 8]);
});
