import { assertEquals, assertRejects } from "@std/assert";
import { localStreams } from "./local_streams.ts";

const bytes = (...values: number[]) => new Uint8Array(values);

Deno.test("localStreams() carries bytes both ways, limited by the reader's buffer", async () => {
  const [one, other] = localStreams("test");
  const buffer = new Uint8Array(2);
  const written = one.write(bytes(1, 2, 3));
  assertEquals(await other.read(buffer), 2);
  assertEquals(buffer, bytes(1, 2));
  assertEquals(await written, 2);
  const read = one.read(buffer);
  assertEquals(await other.write(bytes(9)), 1);
  assertEquals(await read, 1);
  assertEquals(buffer[0], 9);
});

Deno.test("localStreams() closes both directions and still delivers a pending write", async () => {
  const [one, other] = localStreams("test");
  const waiting = one.read(new Uint8Array(1));
  void other.write(bytes(1));
  void other.write(bytes(7));
  other.close();
  assertEquals(await waiting, 1);
  assertEquals(await one.read(new Uint8Array(1)), 1);
  assertEquals(await one.read(new Uint8Array(1)), null);
  await assertRejects(() => one.write(bytes(1)), Error, "closed");
});
