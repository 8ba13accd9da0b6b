import { assertEquals } from "@std/assert";
import { StoredBytes } from "./stored_bytes.ts";

Deno.test("the ready bytes are updated per message, without listing the leases again", () => {
  const held = new StoredBytes();
  let listings = 0;
  const owner = {
    unreadyOffsets() {
      listings++;
      return [0];
    },
  };
  held.begin({ lowOffset: 0, published: 0, live: 0, bytesPublished: 0 });
  held.add(0, 2, 20);
  held.add(2, 1, 7);
  assertEquals(held.readyBytes(owner), 17);
  held.countUnready(2, 1);
  assertEquals(held.readyBytes(owner), 10);
  held.countUnready(0, -1);
  assertEquals([held.readyBytes(owner), listings], [20, 1]);
});
