/** The compiler checks that all other operations have a sample. */

import { assertEquals } from "@std/assert";
import { HANDLERS } from "../../../server/ports/http/handler.ts";
import { ENDPOINTS } from "../../../server/ports/http/health/mod.ts";
import { HTTP_SAMPLES } from "./http_samples.ts";

Deno.test("gate run repeat has a sample for every HTTP handler and health endpoint", () => {
  const paths = Object.keys(HTTP_SAMPLES).map((route) => route.split(" ")[1]!);
  assertEquals(HANDLERS.filter(([pattern]) => !paths.some((path) => pattern.test(path))), []);
  assertEquals(Object.keys(ENDPOINTS).filter((path) => !paths.includes(path)), []);
});
