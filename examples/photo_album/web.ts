/** The HTTP routes: the page, the upload, the cancel button and the webhook endpoint. */

import { Hono } from "npm:hono@5.0.10";
import { bodyLimit } from "npm:hono@5.0.10/body-limit";
import { csrf } from "npm:hono@5.0.10/csrf";
import { Webhook } from "npm:standardwebhooks@1.4.2";
import * as z from "npm:zod@4";
import type { Jobs } from "./jobs.ts";
import { gallery, page } from "./page.ts";
import type { Store } from "./store.ts";

const Upload = z.object({
  title: z.string().trim().min(1).max(100),
  photos: z.array(z.file().min(1)).min(1).max(20),
});
const Notification = z.object({ title: z.string(), state: z.string(), succeeded: z.number() });

export interface WebOptions {
  readonly store: Store;
  readonly jobs: Jobs;
  /** The signing secret of `flowmq sub --post`. */
  readonly secret: string;
  /** Called after an upload is committed. */
  readonly onUpload: () => void;
}

export function createWeb({ store, jobs, secret, onUpload }: WebOptions): Hono {
  const webhook = new Webhook(secret);
  const app = new Hono();
  app.use(csrf(), bodyLimit({ maxSize: 50 * 2 ** 20 }));

  app.get("/", (c) => c.html(page));
  app.get("/gallery", async (c) => c.html(await gallery(store, jobs)));

  app.post("/albums", async (c) => {
    const form = await c.req.formData().catch(() => new FormData());
    const { data } = Upload.safeParse({ title: form.get("title"), photos: form.getAll("photos") });
    if (!data) return c.text("Send a title of 1 to 100 characters, and 1 to 20 photos.", 400);
    const photos = data.photos.map(async (file) => {
      return { name: file.name.slice(0, 100), bytes: await file.bytes() };
    });
    store.addAlbum(data.title, await Promise.all(photos));
    onUpload();
    return c.redirect("/", 303);
  });

  app.post("/albums/:id{[0-9]+}/cancel", async (c) => {
    await jobs.cancel(Number(c.req.param("id")));
    return c.redirect("/", 303);
  });

  app.get("/:kind{(?:thumbnails|banners)}/:id{[0-9]+}", (c) => {
    const { kind, id } = c.req.param();
    type Row = { image: Uint8Array<ArrayBuffer> | null };
    const [row] = kind === "banners"
      ? store.sql<Row>`SELECT image FROM banner WHERE id = ${id}`
      : store.sql<Row>`SELECT thumbnail AS image FROM photos WHERE id = ${id}`;
    return row?.image ? c.body(row.image, 200, { "content-type": "image/jpeg" }) : c.notFound();
  });

  // This endpoint stands in for another service, such as a mailer.
  app.post("/webhook", async (c) => {
    const body = await c.req.text();
    let payload: unknown;
    try {
      payload = webhook.verify(body, c.req.header());
    } catch {
      return c.text("Invalid signature", 401);
    }
    const { title, state, succeeded } = Notification.parse(payload);
    const text = `Album "${title}" ${state}. Thumbnails: ${succeeded}.`;
    // A retried request has the same webhook-id.
    store.sql`INSERT OR IGNORE INTO notifications VALUES (${c.req.header("webhook-id")!}, ${text})`;
    return c.body(null, 204);
  });

  return app;
}
