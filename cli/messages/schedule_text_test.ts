import { assertEquals } from "@std/assert";
import { questionMarkWarning } from "./schedule_text.ts";

function noteOn(cron: string): string | undefined {
  const counts = { bodyBytes: 0, nextMs: 0, lastMs: 0, fired: 0 };
  return questionMarkWarning({
    id: "s",
    timing: { cron, timeZone: "UTC" },
    paused: false,
    ...counts,
  });
}

Deno.test("questionMarkWarning() warns of a stored ? that changes the due times", () => {
  assertEquals(
    noteOn("0 12 ? * MON"),
    "schedule s treats ? as every day: to run it at 0 12 " +
      "* * MON (UTC), remove it and add it again",
  );
  assertEquals(noteOn("0 10 * * ? *")?.includes("run it at 0 10 * * * (UTC)"), true);
  for (const cron of ["0 12 * * MON", "0 0 12 * * ?", "@daily"]) {
    assertEquals(noteOn(cron), undefined);
  }
});
