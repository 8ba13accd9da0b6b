import { assertEquals, assertMatch } from "@std/assert";
import { DEFAULT_LIMITS } from "../../../format/limits.ts";
import type { Reply } from "../../../format/replies.ts";
import { type GivenSettings, levelOfSettings, queueSettings } from "../../../format/settings.ts";
import { Catalog } from "./catalog.ts";

const PROTECTED = { deletionProtection: true };

function outcomeOf(reply: Reply): string {
  return reply.kind === "refused" ? reply.reason : reply.kind;
}

function setUp() {
  const catalog = new Catalog(DEFAULT_LIMITS, { level: 4 });
  const queue = (given: GivenSettings) => ({
    name: "jobs",
    settings: queueSettings(given),
    shardCount: 1,
  });
  return {
    catalog,
    create: (given: GivenSettings, owner?: number) =>
      outcomeOf(catalog.create({
        kind: "createQueue",
        ...queue(given),
        acceptExisting: false,
        ...(owner === undefined ? {} : { owner }),
      })),
    edit: (settings: GivenSettings) =>
      outcomeOf(catalog.edit({ kind: "editQueue", name: "jobs", settings })),
    stage: (given: GivenSettings) =>
      outcomeOf(catalog.stage({
        kind: "stageQueue",
        ...queue(given),
        paused: false,
        restoration: "r",
        replace: true,
      })),
  };
}

Deno.test("deletion protection needs feature level 4", () => {
  assertEquals(
    [levelOfSettings(PROTECTED), levelOfSettings({ deletionProtection: false })],
    [4, 0],
  );
});

Deno.test("a protected queue is deleted only after the protection is turned off", () => {
  const { catalog, create, edit } = setUp();
  create(PROTECTED);
  const before = catalog.capture();
  assertMatch(JSON.stringify(catalog.delete("jobs")), /queueProtected.*--no-deletion-protection/);
  assertEquals(catalog.capture(), before);
  edit({ deletionProtection: false });
  assertEquals(outcomeOf(catalog.delete("jobs")), "ok");
});

Deno.test("deletion protection cannot be combined with an automatic deletion", () => {
  for (const automatic of [{ autoDelete: true }, { removeUnusedMs: 1_000 }]) {
    const { create, edit, stage } = setUp();
    const both = { ...PROTECTED, ...automatic };
    assertEquals([create(both), stage(both)], ["settingsInvalid", "settingsInvalid"]);
    assertEquals([create(automatic), edit(PROTECTED)], ["queue", "settingsInvalid"]);
    const swapped = { ...PROTECTED, autoDelete: false, removeUnusedMs: 0 };
    assertEquals([edit(swapped), edit(automatic)], ["queue", "settingsInvalid"]);
  }
  const { create, edit } = setUp();
  assertEquals([create(PROTECTED, 7), create({}, 7)], ["settingsInvalid", "queue"]);
  assertEquals(edit(PROTECTED), "settingsInvalid");
});

Deno.test("a queue whose partition was retired before the protection reached it is deleted", () => {
  const { catalog, create } = setUp();
  create(PROTECTED);
  assertEquals(outcomeOf(catalog.delete("jobs", { queueId: catalog.find("jobs")!.id })), "ok");
});

Deno.test("a restore cannot replace a queue that is protected before or while it runs", () => {
  const { catalog, create, edit, stage } = setUp();
  create(PROTECTED);
  assertEquals(stage({}), "queueProtected");
  edit({ deletionProtection: false });
  assertEquals(stage(PROTECTED), "queue");
  edit(PROTECTED);
  const commit = () =>
    outcomeOf(catalog.commit({
      kind: "commitRestoration",
      restoration: "r",
      shardCount: 1,
      queues: 1,
      lastQueueId: 2,
    }));
  const before = catalog.capture();
  assertEquals([commit(), catalog.capture()], ["queueProtected", before]);
  edit({ deletionProtection: false });
  assertEquals([commit(), outcomeOf(catalog.delete("jobs"))], ["ok", "queueProtected"]);
});

Deno.test("a protected queue can be deleted while it is only staged", () => {
  const { catalog, stage } = setUp();
  assertEquals([stage(PROTECTED), outcomeOf(catalog.delete("jobs"))], ["queue", "ok"]);
});
