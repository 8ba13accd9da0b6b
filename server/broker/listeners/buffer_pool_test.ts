import { assert, assertEquals } from "@std/assert";
import { RESERVES } from "../../../lib/runtime/fair_share.ts";
import { type BufferAccount, BufferPool, EXEMPT_BYTES } from "./buffer_pool.ts";

const MIB = 1 << 20;

function open(pool: BufferPool, owner: string): BufferAccount {
  return Object.assign(pool.open(), { owner });
}

/** Opens connections that take every message they are offered, and read none. */
function stall(pool: BufferPool, owner: string, count: number): BufferAccount[] {
  return Array.from({ length: count }, () => {
    const account = open(pool, owner);
    for (let bytes = 0; account.capacityFor(MIB, bytes) > 0;) account.set(bytes += MIB);
    return account;
  });
}

Deno.test("a user's stalled connections leave a quarter of the buffers, on all ports together", () => {
  const node = new BufferPool(64 * MIB);
  const [amqp, http] = [node.forPort(64 * MIB), node.forPort(64 * MIB)];
  for (const pool of [amqp, http, node]) stall(pool, "shop", 100);
  assertEquals(node.bytes, 48 * MIB);
  assertEquals(open(http, "shop").capacityFor(MIB, 0), 0);
  assertEquals(open(http, "shop").capacityFor(100, 0), EXEMPT_BYTES);
  assertEquals(open(http, "mail").capacityFor(MIB, 0), MIB);
  for (let i = 0; i < 20; i++) stall(amqp, `user ${i}`, 100);
  assert(node.bytes < 64 * MIB);
});

Deno.test("a port's own limit applies, and raises that of the node", () => {
  const node = new BufferPool(64 * MIB);
  const small = node.forPort(16 * MIB);
  stall(small, "shop", 100);
  assertEquals([small.bytes, node.bytesMax], [12 * MIB, 64 * MIB]);
  node.forPort(256 * MIB);
  assertEquals(node.bytesMax, 256 * MIB);
});

Deno.test("a wait ends when another port frees memory, or the account closes", async () => {
  const node = new BufferPool(16 * MIB);
  const [first] = stall(node.forPort(16 * MIB), "shop", 20);
  const [waiting, closing] = [open(node, "shop"), open(node, "shop")];
  let isAdmitted = false;
  const admitted = waiting.when(() => waiting.capacityFor(MIB, 0) > 0).then(() =>
    isAdmitted = true
  );
  const closed = closing.when(() => false);
  closing.close();
  await closed;
  assertEquals(isAdmitted, false);
  first!.set(0);
  await admitted;
});

Deno.test("an empty pool admits a message that is larger than itself", () => {
  const pool = new BufferPool(2 * MIB);
  assertEquals(pool.open().capacityFor(4 * MIB, 0), 4 * MIB);
  pool.open().set(1);
  assertEquals(pool.open().capacityFor(4 * MIB, 0), 0);
});

Deno.test("a user gets its quota, and operators their reserve, whatever others hold", () => {
  const node = Object.assign(new BufferPool(64 * MIB), { userCount: 8 });
  const http = node.forPort(64 * MIB);
  open(node, "shop").set(100 * MIB);
  assertEquals(open(http, "bank").capacityFor(2 * MIB, 0), 2 * MIB);
  assertEquals(open(http, "bank").capacityFor(3 * MIB, 0), 0);
  assertEquals(open(http, RESERVES.operators).capacityFor(4 * MIB, 0), 4 * MIB);
});

Deno.test("released buffers stay charged to their owner until they are collected", async () => {
  const collection = Promise.withResolvers<void>();
  const node = new BufferPool(1 << 20);
  node.whenCollected = () => collection.promise;
  const account = Object.assign(node.forPort(1 << 20).open(), { owner: "shop" });
  account.set(500_000);
  account.set(200_000);
  const collected = account.close();
  assertEquals([node.bytesOf("shop"), node.bytes], [500_000, 500_000]);
  collection.resolve();
  await collected;
  assertEquals(node.bytes, 0);
});
