import { assertEquals } from "@std/assert";
import { ratesOf, series } from "./series.ts";

function minute(at: string, published: number) {
  return { at, ready: 0, leased: 0, delayed: 0, dead: 0, published, acked: 0 };
}

Deno.test("missing minutes leave a gap, and live samples take precedence", () => {
  const minutes = [
    minute("2026-12-24T18:00:00Z", 60),
    minute("2026-12-24T18:01:00Z", 120),
    minute("2026-12-24T18:04:00Z", 6),
    minute("2026-12-24T18:05:00Z", 600),
  ];
  const seen = [
    { atMs: Date.parse("2026-12-24T18:05:30Z"), published: null, acked: null },
    { atMs: Date.parse("2026-12-24T18:05:31Z"), published: 9, acked: 1 },
  ];
  const { times, values } = series(["published"], minutes, ratesOf, seen);
  assertEquals(values.published, [1, 2, null, 0.1, 9]);
  assertEquals(times.length, values.published.length);
  assertEquals(new Date(times[0]!).toISOString(), "2026-12-24T18:01:00.000Z");
});
