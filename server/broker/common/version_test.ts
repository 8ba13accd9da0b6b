import { assertEquals } from "@std/assert";
import { version } from "../../../format/release/version.ts";

Deno.test("the version matches deno.json", async () => {
  const config = await Deno.readTextFile(new URL("../../../deno.json", import.meta.url));
  assertEquals(JSON.parse(config).version, version);
});
