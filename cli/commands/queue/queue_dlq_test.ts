import { assert, assertEquals, assertMatch } from "@std/assert";
import { coreOf } from "../../../client/internal.ts";
import { connect, ErrorCode, FlowMQError, type IncomingMessage } from "../../../mod.ts";
import { before } from "../../backup/_testing.ts";
import { MemoryTerminal } from "../../terminal/_memory_terminal.ts";
import { DeadLetterHeader } from "../../../lib/wire/mod.ts";
import { withNode } from "../../_testing.ts";
import { stillInTransit } from "./queue_dlq.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

/** A dead letter, with the fields that the dead-letter queue and the outbox both report. */
function letter(offset: number, atMs = 5): IncomingMessage {
  const death = {
    reason: "rejected",
    queue: "jobs",
    partition: 0,
    offset,
    deliveryCount: 1,
    atMs,
  } as const;
  return { death, key: undefined, headers: {}, body: new Uint8Array() };
}

Deno.test("a dead letter that has just arrived is listed once", () => {
  const published = { ...letter(0), death: undefined };
  const messages = [letter(0), letter(1), letter(2), published, letter(3)];
  const arrived = [
    { offset: 0, ...letter(0) },
    { offset: 1, ...letter(1) },
    // The same source offset but a different time, so a different dead letter, as after a redrive
    // into a recreated queue.
    { offset: 2, ...letter(2, 4) },
    { offset: 3, ...published },
  ].map((one) => ({ ...one, id: `jobs.dead/0/${one.offset}`, value: "", text: () => "" }));
  const coming = { count: 9, obstacle: "full", messages };
  assertEquals(stillInTransit(coming, arrived, 2), {
    count: 7,
    obstacle: "full",
    messages: [letter(2), published],
  });
});

Deno.test("flowmq queue dlq ls --json prints bodies losslessly", async () => {
  await withNode(async (call) => {
    await call("pub jobs --whole", Uint8Array.of(255, 10, 7));
    await call("pub jobs \ufefftext");
    assertEquals((await call("sub jobs --count 2 --reject no")).code, ExitCode.ok);
    // Messages are dead-lettered in offset order, and reach the dead-letter queue shortly after.
    let lines: string[] = [];
    while (lines.length < 2) {
      lines = (await call("queue dlq ls jobs --json")).stdout.split("\n").filter(Boolean);
    }
    const letters = lines.map((line) => JSON.parse(line));
    assertEquals(letters.map(({ body, bodyBase64 }) => [body, bodyBase64]), [
      [undefined, "/woH"],
      ["\ufefftext", undefined],
    ]);
  });
});

Deno.test("flowmq queue dlq ls reports that it has stopped at its limit", async () => {
  await withNode(async (call) => {
    for (const body of ["a", "b", "c"]) await call(`pub jobs ${body}`);
    await call("sub jobs --count 3 --reject no");
    while ((await call("queue dlq ls jobs --json")).stdout.trim().split("\n").length < 3);
    const note = "There may be more dead letters. Raise --limit, which is 2";
    assertEquals((await call("queue dlq ls jobs --limit 2 --json")).stderr, [note]);
    assertEquals((await call("queue dlq ls jobs --limit 2")).stderr[0], note);
    assertEquals((await call("queue dlq ls jobs --limit 4 --json")).stderr, []);
  });
});

const DIED_IN_MAIL = `-H ${DeadLetterHeader.queue}:mail -H ${DeadLetterHeader.reason}:rejected`;

Deno.test("flowmq queue dlq ls prints a long list while it reads it", () =>
  withNode(async (call, server) => {
    await call(`pub mail.dead ${DIED_IN_MAIL}`, "x\n".repeat(2_500));
    await using client = await connect(server);
    for (const [flag, titleLines] of [[" --json", 0], ["", 1]] as const) {
      const terminal = new MemoryTerminal();
      let printedBeforeLastPage = 0;
      using _ = before(Object.getPrototypeOf(coreOf(client).shards), "request", (kind) => {
        if (kind === "peek") printedBeforeLastPage = terminal.stdout.lines.length;
        return undefined;
      });
      await call(`queue dlq ls mail${flag}`, terminal);
      assertEquals(terminal.stdout.lines.length, 2_500 + titleLines);
      assert(printedBeforeLastPage >= 1_000, `${printedBeforeLastPage} lines were printed`);
    }
  }));

Deno.test("flowmq queue dlq ls and purge exit with 3 if a shard may have more dead letters", () =>
  withNode(async (call, server) => {
    await call(`pub mail.dead x ${DIED_IN_MAIL}`);
    await using client = await connect(server);
    const timeout = new FlowMQError("No response", { code: ErrorCode.requestTimeout });
    using _ = before(
      Object.getPrototypeOf(coreOf(client).shards),
      "request",
      (kind) => kind === "incoming" ? Promise.reject(timeout) : undefined,
    );
    for (const [command, output] of [["ls", /rejected/], ["purge", /^purged 1 /]] as const) {
      const { code, stdout, stderr } = await call(`queue dlq ${command} mail`);
      assertEquals(code, ExitCode.unreachable);
      assertMatch(stdout, output);
      assertMatch(stderr.join(), /Shard 0 did not respond/);
    }
  }));

Deno.test("flowmq queue dlq purge exits with 1 while a dead letter remains", () =>
  withNode(async (call, server) => {
    await call(`pub mail.dead x ${DIED_IN_MAIL}`);
    await using client = await connect(server);
    const consumer = client.queue("mail.dead").consume();
    await consumer.next();
    const { code, stderr } = await call("queue dlq purge mail");
    assertEquals(code, ExitCode.failed);
    assertMatch(stderr[0]!, /^1 dead letter left \(1 leased\)/);
    await consumer.close();
    assertEquals((await call("queue dlq purge mail")).code, ExitCode.ok);
  }));

Deno.test("flowmq queue dlq distinguishes a missing queue from one without dead letters", async () => {
  await withNode(async (call) => {
    await call("pub mail x");
    assertMatch((await call("queue dlq ls mail")).stderr[0]!, /queue mail has no dead letters/);
    await call("queue add mail.dead");
    for (const command of ["ls", "purge", "redrive"]) {
      assertEquals((await call(`queue dlq ${command} mial`)).code, ExitCode.notFound);
      const twice = await call(`queue dlq ${command} mail.dead`);
      assertEquals(twice.code, ExitCode.usage);
      assertMatch(twice.stderr[0]!, /name its source queue instead/);
    }
  });
});

Deno.test("flowmq queue dlq ls lists messages with invalid dead-letter metadata", async () => {
  await withNode(async (call) => {
    await call(
      `pub mail.dead a -H ${DeadLetterHeader.queue}:mail -H ${DeadLetterHeader.reason}:rejected`,
    );
    const { code, stdout } = await call("queue dlq ls mail --json");
    assertEquals(code, ExitCode.ok);
    const { reason, died, body } = JSON.parse(stdout);
    assertEquals([reason, died, body], ["rejected", undefined, "a"]);
  });
});

Deno.test("flowmq queue dlq redrive --background runs the redrive in the cluster", async () => {
  await withNode(async (call) => {
    const none = await call("queue dlq redrive mial --background");
    assertEquals(none.code, ExitCode.notFound);
    await call("queue add mail");
    const early = await call("queue dlq redrive mail --background");
    assertEquals([early.code, early.stdout], [ExitCode.ok, "queue mail has no dead letters\n"]);
    assertMatch((await call("queue dlq redrives mail")).stderr[0]!, /has no redrives/);
    for (let i = 0; i < 3; i++) {
      const note = `-H ${DeadLetterHeader.queue}:mail -H ${DeadLetterHeader.reason}:rejected`;
      await call(`pub mail.dead ${i} ${note}`);
    }
    for (const wrong of ["--rate 5", "--reason bored", "--background x"]) {
      assertEquals((await call(`queue dlq redrive mail ${wrong}`)).code, ExitCode.usage);
    }
    const begun = await call("queue dlq redrive mail --background --rate 1");
    assertMatch(begun.stdout, /^started a redrive of up to 3 messages of queue mail/);
    const twice = await call("queue dlq redrive mail --background");
    assertEquals(twice.code, ExitCode.refused);
    assertMatch(
      twice.stderr[0]!,
      /is already running for the dead letters.*cancel it with: flowmq queue dlq cancel/,
    );
    assertMatch((await call("queue dlq redrives mail")).stdout, /running +\d +3 +0 +1 /);
    assertMatch((await call("queue dlq cancel mail")).stdout, /is cancelled: \d message/);
    assertMatch((await call("queue dlq cancel mail")).stdout, /^queue mail has no running redrive/);
    assertEquals((await call("queue dlq cancel mail x")).code, ExitCode.notFound);
    const { queue, state, total } = JSON.parse(
      (await call("queue dlq redrives mail --json")).stdout,
    );
    assertEquals([queue, state, total], ["mail", "cancelled", 3]);
  });
});

Deno.test("a redrive to the dead-letter queue itself warns, and explains how to recover", () =>
  withNode(async (call) => {
    await call("queue add mail");
    await call(
      `pub mail.dead x -H ${DeadLetterHeader.queue}:mail -H ${DeadLetterHeader.reason}:rejected`,
    );
    const { stderr } = await call("queue dlq redrive mail --to mail.dead");
    assertMatch(stderr[0]!, /lose their original queue .* needs --to$/);
    assertEquals((await call("queue dlq redrive mail --to mail")).code, ExitCode.ok);
    assertEquals((await call("sub mail --count 1")).stdout, "x\n");
  }));
