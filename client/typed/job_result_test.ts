import { assertEquals, assertThrows } from "@std/assert";
import { resumeInspection } from "../common/warnings.ts";
import { reasonOf } from "../consume/failure_reason.ts";
import { encodeJobValue, encodeResult } from "./job_result.ts";

const job = { id: "jobs/0/9" };

Deno.test("the failure reason for an unserializable result or progress has its cause once", () => {
  assertEquals(
    reasonOf(assertThrows(() => encodeResult(job, new Map()), TypeError)),
    "Cannot store the result of job jobs/0/9: it is not JSON-serializable: its type is Map",
  );
  const toJSON = () => {
    throw new Error("closed");
  };
  assertEquals(
    reasonOf(assertThrows(() => encodeJobValue(job, "progress", { toJSON }), TypeError)),
    "Cannot store the progress of job jobs/0/9: it is not JSON-serializable: closed",
  );
});

Deno.test("a warning about lossy JSON names the result or progress", () => {
  const { warn } = console;
  const warnings: string[] = [];
  console.warn = (text: string) => warnings.push(text.split(",")[0]!);
  try {
    resumeInspection();
    encodeJobValue(job, "progress", NaN);
    encodeResult(job, { ratio: NaN });
  } finally {
    console.warn = warn;
  }
  assertEquals(warnings, [
    "FlowMQ stores JSON that loses data: progress is NaN",
    "FlowMQ stores JSON that loses data: result.ratio is NaN",
  ]);
});
