import { assertEquals } from "@std/assert";
import { ConnectionLedger } from "./connection_ledger.ts";

Deno.test("deliveries of borrowing connections wait only shortly before connections are refused", () => {
  const ledger = new ConnectionLedger({
    nodeId: 1,
    bytesMax: 800,
    clock: { monotonic: () => 0 },
    findUser: () => undefined,
    canBorrow: (bytes) => bytes < 2_000,
  });
  const admitted = (bytes: number) =>
    [2, 1, 0.8].map((factor) => ledger.checkMemory("shop", bytes, factor) === undefined);
  assertEquals(admitted(1_850), [true, true, true]);
  assertEquals(admitted(1_950), [false, true, true]);
  assertEquals(admitted(2_050), [false, false, true]);
  assertEquals(admitted(2_150), [false, false, false]);
});
