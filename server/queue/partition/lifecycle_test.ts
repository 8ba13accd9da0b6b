import { assertEquals } from "@std/assert";
import type { Ending } from "../features/feature.ts";
import { ENDINGS } from "./lifecycle.ts";

const endings: Ending[] = Object.values(ENDINGS);

Deno.test("guarantees.md lists exactly the endings that discard a message", async () => {
  const page = await Deno.readTextFile(
    new URL("../../../docs/guide/guarantees.md", import.meta.url),
  );
  const [, list] = /Only these\s+discard\s+an\s+unacked\s+message:\n\n(.*?)\n\n/s.exec(page)!;
  const causes = list!.split(/^- /m).slice(1).map((item) =>
    item.replace(/\[(.*?)\]\(.*?\)/gs, "$1").replace(/\s+/g, " ").split(/[.,](?: |$)/)[0]
  );
  assertEquals(causes, endings.flatMap(({ discardedBy }) => discardedBy ?? []));
});

Deno.test("every ending but an ack or a dead letter counts as discarding", () => {
  for (const [name, { counter, discardedBy }] of Object.entries<Ending>(ENDINGS)) {
    assertEquals(discardedBy === undefined, counter === "acked" || counter === "dead", name);
  }
});
