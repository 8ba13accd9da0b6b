/** Tests the application with the in-process broker: no server, no port, and no real waiting. */

import { assert, assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { Webhook } from "npm:standardwebhooks@1.4.2";
import { startTestBroker } from "@flowmq/flowmq/testing";
import { decode, Jimp } from "./images.ts";
import { createQueues, Jobs } from "./jobs.ts";
import { Store } from "./store.ts";
import { createWeb } from "./web.ts";

const secret = `whsec_${btoa("a secret for tests only")}`;
const png = await new Jimp({ width: 40, height: 30, color: 0x3388ffff }).getBuffer("image/png");
const photo = (name = "sky.png"): File => new File([new Uint8Array(png)], name);

/** Starts the application without workers, so that each test controls when jobs run. */
async function startApp() {
  const broker = await startTestBroker();
  const client = await broker.connect();
  await createQueues(client);
  const store = new Store(":memory:");
  const jobs = new Jobs(client, store);
  const web = createWeb({ store, jobs, secret, onUpload() {} });
  const post = async (path: string, body?: FormData): Promise<number> => {
    const headers = { origin: "http://localhost" };
    return (await web.request(path, { method: "POST", headers, body: body ?? null })).status;
  };
  return {
    broker,
    client,
    store,
    jobs,
    web,
    post,
    async upload(title: string, photos: readonly File[]): Promise<number> {
      const form = new FormData();
      form.set("title", title);
      for (const file of photos) form.append("photos", file);
      const status = await post("/albums", form);
      // No transaction is open, so the relay can share the connection.
      await client.relay({ dialect: "sqlite", query: store.query, drain: true });
      await broker.idle();
      return status;
    },
    gallery: async () => await (await web.request("/gallery")).text(),
    batchStates: async () => (await client.batches.list("albums")).map(({ state }) => state).sort(),
    async notifications(): Promise<unknown[]> {
      await client.ensureQueue("notifications");
      const messages = await client.queue("notifications").receive({ max: 10, waitMs: 0 });
      return messages.map(({ value }) => value);
    },
    async [Symbol.asyncDispose](): Promise<void> {
      await broker.close();
      store[Symbol.dispose]();
    },
  };
}

Deno.test("an upload becomes thumbnails, captions and one notification", async () => {
  await using app = await startApp();
  void app.jobs.work();
  assertEquals(await app.upload("Trip", [photo(), new File(["text"], "broken.png")]), 303);

  const thumbnail = await decode(await (await app.web.request("/thumbnails/1")).bytes());
  assertEquals([thumbnail.width, thumbnail.height], [240, 240]);
  assertStringIncludes(await app.gallery(), "40 × 30");
  assertStringIncludes(await app.gallery(), "Not a JPEG or PNG image");
  assertEquals(await app.notifications(), [
    { title: "Trip", state: "completed", succeeded: 1, failed: 1 },
  ]);
});

Deno.test("a burst of albums rebuilds the banner once", async () => {
  await using app = await startApp();
  void app.jobs.work();
  await app.upload("First", [photo()]);
  await app.broker.advance(5_000);
  await app.upload("Second", [photo()]);
  await app.broker.advance(5_000);
  assertEquals(app.store.sql`SELECT id FROM banner`, []);

  await app.broker.advance(60_000);
  assertStringIncludes(await app.gallery(), "/banners/1");
  assertEquals((await decode(await (await app.web.request("/banners/1")).bytes())).width, 480);
});

for (const hasBatch of [true, false]) {
  Deno.test(`an album is canceled ${hasBatch ? "after" : "before"} its batch exists`, async () => {
    await using app = await startApp();
    if (hasBatch) void app.jobs.startAlbums();
    await app.upload("Trip", [photo(), photo()]);
    assertStringIncludes(await app.gallery(), "/albums/1/cancel");
    assertEquals(await app.post("/albums/1/cancel"), 303);
    await app.broker.advance(1_000);

    void app.jobs.work();
    await app.broker.advance(60_000);
    assertEquals(await app.batchStates(), ["canceled"]);
    assertEquals(app.store.photos(1).map(({ hasThumbnail }) => hasThumbnail), [0, 0]);
    assertStringIncludes(await app.gallery(), "canceled");
    assertEquals(await app.notifications(), []);
  });
}

Deno.test("a retried upload job replaces the batch of its failed attempt", async () => {
  await using app = await startApp();
  // Fail the first attempt after it has added its members, but before it seals the batch.
  app.store.sql`CREATE TRIGGER fault BEFORE UPDATE OF job ON photos
    WHEN new.id = 2 AND (SELECT batch FROM albums) = 'albums/0/0'
    BEGIN SELECT raise(FAIL, 'injected fault'); END`;
  void app.jobs.work();
  await app.upload("Trip", [photo(), photo()]);

  await app.broker.advance(2 * 3_600_000);
  assertEquals(await app.batchStates(), ["completed", "replaced"]);
  assertEquals(await app.notifications(), [
    { title: "Trip", state: "completed", succeeded: 2, failed: 0 },
  ]);
});

Deno.test("an album is not saved without its job", async () => {
  await using app = await startApp();
  app.store.sql`DROP TABLE flowmq_outbox`;
  assertThrows(() => app.store.addAlbum("Trip", [{ name: "sky.png", bytes: png }]));
  assertEquals(app.store.sql`SELECT id FROM albums UNION SELECT id FROM photos`, []);
});

Deno.test("uploads are bounded, and user text is escaped", async () => {
  await using app = await startApp();
  assertEquals(await app.upload("Empty", []), 400);
  assertEquals(await app.upload("Many", Array.from({ length: 21 }, () => photo())), 400);
  assertEquals(await app.upload("x".repeat(101), [photo()]), 400);
  assertEquals(await app.upload("Large", [new File([new Uint8Array(50 * 2 ** 20)], "a")]), 413);
  assertEquals(app.store.sql`SELECT id FROM albums`, []);

  await app.upload("<i>title", [photo("<i>name")]);
  const gallery = await app.gallery();
  assert(gallery.includes("&lt;i&gt;title") && gallery.includes("&lt;i&gt;name"), gallery);
});

Deno.test("the webhook verifies signatures and ignores duplicates", async () => {
  await using app = await startApp();
  const body = JSON.stringify({ title: "Trip", state: "completed", succeeded: 2 });
  const send = async (key: string): Promise<number> => {
    const now = new Date();
    const headers = {
      "content-type": "application/json",
      "webhook-id": "1",
      "webhook-timestamp": String(Math.floor(now.getTime() / 1_000)),
      "webhook-signature": new Webhook(key).sign("1", now, body),
    };
    return (await app.web.request("/webhook", { method: "POST", headers, body })).status;
  };
  assertEquals(await send(`whsec_${btoa("another secret")}`), 401);
  assertEquals([await send(secret), await send(secret)], [204, 204]);
  assertEquals(app.store.sql`SELECT id FROM notifications`.length, 1);
});
