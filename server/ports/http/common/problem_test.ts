import { assertEquals } from "@std/assert";
import { silentLogger } from "../../../broker/mod.ts";
import { argumentRangeError, argumentTypeError } from "../../../../lib/wire/mod.ts";
import type { HttpRequest } from "./host.ts";
import { describeProblem } from "./problem.ts";

function statusOf(error: Error): number {
  const request: unknown = new Request("http://localhost/v1/queues");
  return describeProblem(error, request as HttpRequest, silentLogger).status;
}

Deno.test("an invalid argument returns 400 and a bug returns 500, whatever the message", () => {
  assertEquals(statusOf(argumentTypeError("The key is not a string")), 400);
  assertEquals(statusOf(argumentRangeError("The key is too long")), 400);
  assertEquals(statusOf(new TypeError("Cannot use 'in' operator to search for 'a' in 1")), 500);
  assertEquals(statusOf(new RangeError("Cannot create a string longer than 1 character")), 500);
});
