import { assertEquals } from "@std/assert";
import type { CommandOf, ScheduleTiming } from "../../queue/mod.ts";
import type { Frame } from "../../../lib/wire/mod.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { addSchedule } from "./schedule_requests.ts";
import type { Shard } from "../shard/shard.ts";
import { type ServingHost, ShardCall } from "./shard_call.ts";

/**
 * The command proposed when a client adds a schedule. `there` is an existing schedule with the same
 * ID.
 */
function proposed(timing: ScheduleTiming, there?: ScheduleTiming): CommandOf<"addSchedule"> {
  const commands: CommandOf<"addSchedule">[] = [];
  const shard = {
    calendarMs: Date.UTC(2027, 0),
    clients: { silent: { countPending() {} } },
    pollGuard: { polled() {} },
    authorizer: { publisherOf: () => undefined },
    machine: {
      identity: () => undefined,
      schedules: {
        find: () => undefined,
        list: () => there ? [{ id: "weekly", timing: there, message }] : [],
      },
    },
    admission: { admit: () => undefined, hold: () => () => {} },
    proposeCommand: (command: CommandOf<"addSchedule">) => commands.push(command),
  };
  const message = { headers: {}, body: new Uint8Array() };
  const request = { kind: "addSchedule", partitionId: 1, id: "weekly", timing, message } as const;
  const stub = shard as unknown as Shard;
  addSchedule(
    new ShardCall(
      {} as ClientLink,
      {} as Frame,
      stub,
      {} as ServingHost,
      request,
      ["login"],
      {} as never,
    ),
    request,
  );
  return commands[0]!;
}

Deno.test("a schedule is stored in its normalized form", () => {
  const { timing, nextMs } = proposed({ cron: "0 12 ? * MON", timeZone: "UTC" });
  assertEquals(timing, { cron: "0 12 * * MON", timeZone: "UTC" });
  assertEquals(nextMs, Date.UTC(2027, 0, 4, 12));
});

Deno.test("a stored schedule that is not normalized is unchanged when it is redeclared", () => {
  const every = { cron: "0 12 ? * MON", timeZone: "UTC" };
  assertEquals(proposed(every, every).timing, every);
  assertEquals(proposed(every, { ...every, timeZone: "Asia/Tokyo" }).timing, {
    cron: "0 12 * * MON",
    timeZone: "UTC",
  });
});
