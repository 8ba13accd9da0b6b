import { assertEquals, assertThrows } from "@std/assert";
import { reasonOf } from "../consume/failure_reason.ts";
import { encodeJobValue, encodeResult } from "./job_result.ts";

const job = { id: "jobs/0/9" };

Deno.test("the failure reason for an unserializable result or progress has its cause once", () => {
  assertEquals(
    reasonOf(assertThrows(() => encodeResult(job, new Map()), TypeError)),
    "Cannot serialize the result of job jobs/0/9: result is of type Map, which JSON cannot " +
      "represent. Convert it with Object.fromEntries()",
  );
  const closed = {
    get rows(): never {
      throw new Error("closed");
    },
  };
  assertEquals(
    reasonOf(assertThrows(() => encodeJobValue(job, "progress", closed), TypeError)),
    "Cannot serialize the progress of job jobs/0/9: progress cannot be read: closed",
  );
});
