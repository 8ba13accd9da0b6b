import { assertEquals } from "@std/assert";
import { TraceFile } from "./trace_file.ts";

Deno.test({
  name: "TraceFile stops tracing on a full disk, without other effects",
  ignore: Deno.build.os !== "linux",
  fn() {
    const failures: unknown[] = [];
    using trace = new TraceFile("/dev/full", (error) => failures.push(error));
    for (let i = 0; i < 2; i++) {
      trace.write("a step");
      trace.flush();
    }
    assertEquals(failures.map(String), ["Error: No space left on device (os error 28)"]);
  },
});
