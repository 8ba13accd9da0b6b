import { assertMatch, assertRejects } from "@std/assert";
import { silentLogger } from "../../../broker/mod.ts";
import { EmbeddedArtifact } from "./embedded_artifact.ts";

Deno.test("a build from source is logged before the request waits for it", async () => {
  const lines: string[] = [];
  const log = { ...silentLogger, info: (message: string) => void lines.push(message) };
  const building = new EmbeddedArtifact("$Missing$", "missing.ts").get(log);
  assertMatch(lines.join(), /^Building web files from source/);
  await assertRejects(() => building, Error, "missing.ts");
});
