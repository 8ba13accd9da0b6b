import { assertEquals, assertRejects } from "@std/assert";
import { ErrorCode, type ScheduleInfo } from "../../lib/wire/mod.ts";
import { startClient } from "../_testing.ts";
import { errorReply } from "../_server_testing.ts";
import { FlowMQError } from "../common/errors.ts";

const there: ScheduleInfo = {
  id: "daily",
  timing: { everyMs: 5_000 },
  bodyBytes: 0,
  paused: false,
  nextMs: 1,
  lastMs: 0,
  fired: 0,
};

Deno.test("schedule options that an older node would ignore use a request that it rejects", async () => {
  const { server, client, queue: { schedules } } = await startClient();
  server.behavior.other = ({ request }) => {
    if (request.kind === "ensureSchedule") {
      return errorReply(ErrorCode.unknownRequest, "no request");
    }
    if (request.kind === "listSchedules") return { kind: "scheduleList", schedules: [] };
    if (request.kind !== "addSchedule") return undefined;
    return { kind: "scheduleReply", schedule: there, created: true };
  };
  const everyMs = 5_000;
  const needed = "until all nodes run FlowMQ 0.3.0 or later";
  await assertRejects(() => schedules.ensure("daily", { everyMs }), FlowMQError, needed);
  const unique = schedules.add({ id: "daily", everyMs, unique: "u" });
  await assertRejects(() => unique, FlowMQError, needed);
  const { schedule, created } = await schedules.add({ id: "daily", everyMs });
  assertEquals([schedule, created], [there, true]);
  await client.close();
});
