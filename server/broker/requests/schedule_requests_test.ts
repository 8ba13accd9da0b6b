import { assertEquals } from "@std/assert";
import type { CommandOf, ScheduledMessage, ScheduleTiming } from "../../queue/mod.ts";
import { decodeFrame, decodeReply, type Frame, type RequestOf } from "../../../lib/wire/mod.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { RequestDispatcher } from "../dispatch/request_dispatcher.ts";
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
    machine: {
      identity: () => undefined,
      schedules: { find: () => there && { timing: there, message } },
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

Deno.test("a schedule is stored in a form that the first release interprets the same way", () => {
  const { timing, nextMs } = proposed({ cron: "0 12 ? * MON", timeZone: "UTC" });
  assertEquals(timing, { cron: "0 12 * * MON", timeZone: "UTC" });
  assertEquals(nextMs, Date.UTC(2027, 0, 4, 12));
});

Deno.test("a schedule from the first release is unchanged when it is redeclared", () => {
  const every = { cron: "0 12 ? * MON", timeZone: "UTC" };
  assertEquals(proposed(every, every).timing, every);
  assertEquals(proposed(every, { ...every, timeZone: "Asia/Tokyo" }).timing, {
    cron: "0 12 * * MON",
    timeZone: "UTC",
  });
});

Deno.test("schedule fields that older nodes would ignore are rejected until all are upgraded", () => {
  const commands: CommandOf<"addSchedule">[] = [];
  const rejections: string[] = [];
  const link = {
    send: (bytes: Uint8Array) => {
      const { type, payload } = decodeFrame(bytes);
      const reply = decodeReply(type, payload);
      rejections.push(reply.kind === "error" ? `${reply.name}: ${reply.message}` : reply.kind);
    },
  };
  const machine = {
    level: 1,
    quarantine: { isEmpty: true },
    identity: () => undefined,
    schedules: { find: () => undefined },
  };
  let agreed = 1;
  const shard = {
    calendarMs: 0,
    hasBegunTerm: true,
    clusterFacts: { includes: (level: number) => level <= agreed },
    pollGuard: { polled() {} },
    machine,
    access: { isOpen: true },
    authorizer: { denial: () => undefined },
    clients: {
      moved: { tryForward: () => false },
      silent: { noteRequest() {}, countPending() {} },
    },
    admission: { admit: () => undefined, hold: () => () => {} },
    proposeCommand: (command: CommandOf<"addSchedule">) => commands.push(command),
  } as unknown as Shard;
  const ask = (request: RequestOf<"addSchedule" | "ensureSchedule">) => {
    const frame = { correlationId: 1, shard: 0 } as Frame;
    const client = link as unknown as ClientLink;
    new RequestDispatcher({} as ServingHost).serve(client, frame, shard, request);
  };
  const wanted = { partitionId: 1, id: "a", timing: { everyMs: 1_000 } };
  const message: ScheduledMessage = { headers: {}, body: new Uint8Array() };
  ask({ kind: "addSchedule", ...wanted, message: { ...message, unique: "u" } });
  // The level is about to be raised, so the client retries.
  agreed = 2;
  ask({ kind: "ensureSchedule", ...wanted, message, replace: true });
  const needed = "This requires all nodes to be up and running FlowMQ 0.3.0 or later";
  assertEquals(rejections, [`unknownRequest: ${needed}`, `overloaded: ${needed}`]);
  assertEquals(commands, []);
  ask({ kind: "addSchedule", ...wanted, message });
  machine.level = 2;
  ask({ kind: "ensureSchedule", ...wanted, message, replace: true });
  assertEquals(commands, [
    { kind: "addSchedule", ...wanted, message, nextMs: 1_000 },
    { kind: "addSchedule", ...wanted, message, nextMs: 1_000, replace: true },
  ]);
});
