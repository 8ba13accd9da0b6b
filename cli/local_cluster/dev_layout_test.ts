import { assertEquals, assertThrows } from "@std/assert";
import { type DevLayout, layoutPath, readLayout, writeLayout } from "./dev_layout.ts";
import { CommandError } from "../terminal/failures.ts";

const layout: DevLayout = { version: 1, shards: 2, ports: [{ client: 7400, peer: 7402 }] };

Deno.test("readLayout() returns the layout that writeLayout() wrote", async () => {
  const directory = await Deno.makeTempDir();
  try {
    assertEquals(readLayout(`${directory}/new`), undefined);
    await writeLayout(`${directory}/new`, layout);
    assertEquals(readLayout(`${directory}/new`), layout);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("readLayout() rejects an invalid or oversized file", async () => {
  const directory = await Deno.makeTempDir();
  try {
    for (
      const text of ["", "{", "null", '{"version":2}', '{"version":1,"shards":1,"ports":[{}]}']
    ) {
      await Deno.writeTextFile(layoutPath(directory), text);
      assertThrows(() => readLayout(directory), CommandError, "cluster.json");
    }
    await Deno.truncate(layoutPath(directory), 2 ** 30);
    assertThrows(() => readLayout(directory), CommandError, "is larger than 64KiB");
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
