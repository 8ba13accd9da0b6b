import { assertEquals } from "@std/assert";
import { chartPath, currentChart } from "./chart.ts";
import { medianRate } from "./results.ts";

Deno.test("the chart of the job benchmark is current", async () => {
  assertEquals(
    await Deno.readTextFile(chartPath),
    await currentChart(),
    "docs/guide/jobs.svg is out of date. Run: deno task bench chart",
  );
});

Deno.test("the rate of a load is the median of its runs", () => {
  const runs = [2_000, 180, 600, 400].map((jobs) => ({ jobs, seconds: 2, redeliveries: 0 }));
  assertEquals(medianRate(runs.slice(0, 1)), 1_000);
  assertEquals(medianRate(runs.slice(0, 3)), 300);
  assertEquals(medianRate(runs), 250);
});
