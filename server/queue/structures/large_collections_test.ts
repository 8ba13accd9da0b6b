import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { LargeMap, LargeSet, sortedNumbers } from "./large_collections.ts";

Deno.test("LargeMap and LargeSet behave like Map and Set across segments", async () => {
  const { segmentSize } = LargeMap;
  using _ = { [Symbol.dispose]: () => void (LargeMap.segmentSize = segmentSize) };
  LargeMap.segmentSize = 3;
  const steps = fc.array(fc.tuple(fc.nat(40), fc.nat(20)), { minLength: 100 });
  await fc.assert(fc.property(steps, (steps) => {
    const run = (map: Map<number, number>, set: Set<number>): unknown[] =>
      steps.map(([step, key]) => {
        const seen: unknown[] = [map.get(key)];
        if (step > 15) seen.push(map.set(key, step) === map, set.add(key) === set);
        for (const one of [map, set]) {
          if (step === 0) one.clear();
          else if (step === 1) one.forEach((_, other) => other > key && one.delete(other));
          else if (step <= 15) seen.push(one.delete(key));
          seen.push(
            one.size,
            one.has(key),
            ...one,
            ...one.keys(),
            ...one.values(),
            ...one.entries(),
          );
        }
        return seen.join();
      });
    const [map, set] = [new LargeMap<number, number>(), new LargeSet<number>()];
    assertEquals(run(map, set), run(new Map(), new Set()));
    assertEquals([...Float64Array.from(set)], [...new LargeSet(set)]);
    assert(
      Reflect.get(Map.prototype, "size", map) <= 3 && Reflect.get(Set.prototype, "size", set) <= 3,
    );
  }));
});

Deno.test("the tables of a partition use no Map or Set that has V8's maximum size", () => {
  // The rows of these modules are queues, sessions and the like, which `MachineLimits` bounds.
  const bounded =
    /^(_model|catalog|fanout|format|machine|memory|moves|policies|ports|routing|sessions|tables|topics)$/;
  const found: string[] = [];
  for (const folder of Deno.readDirSync(new URL("..", import.meta.url))) {
    if (!folder.isDirectory || bounded.test(folder.name)) continue;
    const url = new URL(`../${folder.name}/`, import.meta.url);
    for (const { name } of Deno.readDirSync(url)) {
      if (/_(test|testing|bench)\.ts$/.test(name)) continue;
      // Its maps are pages of 4,096 offsets.
      if (name === "offset_map.ts") continue;
      // A line without indentation declares a constant.
      if (/^ .*new (Map|Set)\b/m.test(Deno.readTextFileSync(new URL(name, url)))) found.push(name);
    }
  }
  assertEquals(found, [], "Use LargeMap and LargeSet");
});

Deno.test("sortedNumbers() merges and sorts its sources", async () => {
  await fc.assert(fc.property(fc.array(fc.array(fc.maxSafeNat())), (sources) => {
    assertEquals(sortedNumbers(...sources), Float64Array.from(sources.flat()).sort());
  }));
});
