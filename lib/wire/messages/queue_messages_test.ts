import { assertEquals, assertThrows } from "@std/assert";
import { queueSettings } from "../../../format/settings.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { allSettings } from "./queue_messages.ts";

Deno.test("allSettings() fills in defaults and rejects values of the wrong type", () => {
  assertEquals(allSettings({ leaseMs: 500 }, "settings"), queueSettings({ leaseMs: 500 }));
  assertEquals(allSettings({}, "settings"), queueSettings());
  assertThrows(
    () => allSettings({ leaseMs: "500" }, "settings"),
    MalformedFrameError,
    "Cannot read setting leaseMs: expected number, found string",
  );
});
