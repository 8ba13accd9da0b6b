import { assert, assertEquals } from "@std/assert";
import { ManualClock } from "../../../../lib/runtime/_testing.ts";
import { BufferPool } from "../../../broker/listeners/buffer_pool.ts";
import { denoClock } from "../../../../lib/runtime/platforms/deno_client_runtime.ts";
import { MemoryLimit } from "./memory.ts";

const MIB = 1 << 20;

function setUp() {
  const memory = new MemoryLimit(new BufferPool(64 * MIB), { ...denoClock, monotonic: () => 0 });
  const evicted: string[] = [];
  const open = (owner: string) => Object.assign(memory.open(() => evicted.push(owner)), { owner });
  return { evicted, open };
}

Deno.test("uploads that wait for a full queue leave memory for their user's worker", () => {
  const { open } = setUp();
  let uploads = 0;
  while (open("shop").tryHold(MIB, "upload")) uploads++;
  assertEquals(uploads, 40);
  assert(open("shop").tryHold(8 * MIB));
});

Deno.test("an upload cuts off another user's response only after it has waited", () => {
  const { evicted, open } = setUp();
  const response = Object.assign(open("worker"), { isResponding: true, waitingSinceMs: 0 });
  response.hold(48 * MIB);
  assert(!open("shop").tryHold(20 * MIB, "patient upload"));
  assertEquals(evicted, []);
  assert(open("shop").tryHold(20 * MIB, "upload"));
  assertEquals(evicted, ["worker"]);
});

Deno.test("a user's stalled consumers and uploads together leave memory for another user", () => {
  const node = new BufferPool(64 * MIB);
  const memory = new MemoryLimit(node.forPort(64 * MIB), { ...denoClock, monotonic: () => 0 });
  const open = (owner: string) => Object.assign(memory.open(() => {}), { owner });
  Object.assign(node.open(), { owner: "shop" }).set(node.availableTo("shop"));
  let uploads = 0;
  while (open("shop").tryHold(MIB, "upload")) uploads++;
  assertEquals(uploads, 10);
  assert(open("mail").tryHold(MIB, "upload"));
  assert(node.open().capacityFor(MIB, 0) >= MIB);
});

Deno.test("a user within its quota gets large read buffers while another fills the port", () => {
  const pool = Object.assign(new BufferPool(64 << 20), { userCount: 2 });
  const memory = new MemoryLimit(pool, new ManualClock());
  Object.assign(memory.open(() => {}), { owner: "shop" }).hold(40 << 20);
  assertEquals(["bank", "shop", ""].map((owner) => memory.hasSpare(65_536, owner)), [
    true,
    false,
    false,
  ]);
});
