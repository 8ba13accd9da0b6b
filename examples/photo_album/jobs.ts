/** The queues and their handlers. Delivery is at least once, so each handler is safe to retry. */

import { setImmediate } from "node:timers/promises";
import * as z from "npm:zod@4";
import type { Client, Queue } from "@flowmq/flowmq";
import { bannerOf, decode, thumbnailOf } from "./images.ts";
import type { Album, Photo, Store } from "./store.ts";

const AlbumJob = z.object({ album: z.number() });
const PhotoJob = z.object({ photo: z.number() });
const Dimensions = z.object({ width: z.number(), height: z.number() });

const HOUR_MS = 3_600_000;

export async function createQueues(client: Client): Promise<void> {
  // At most two thumbnail jobs run at a time, however many processes run workers.
  await client.ensureQueue("thumbnails", { maxConcurrency: 2 });
  // An older banner must not overwrite a newer one.
  await client.ensureQueue("banner", { maxConcurrency: 1 });
}

export class Jobs {
  readonly #client: Client;
  readonly #store: Store;
  readonly #thumbnails: Queue<
    z.infer<typeof PhotoJob>,
    z.infer<typeof PhotoJob>,
    z.infer<typeof Dimensions>
  >;

  constructor(client: Client, store: Store) {
    this.#client = client;
    this.#store = store;
    this.#thumbnails = client.queue("thumbnails", { schema: PhotoJob, resultSchema: Dimensions });
  }

  /** Runs all workers until the client is closed. */
  async work(): Promise<void> {
    await Promise.all([
      this.startAlbums(),
      this.makeThumbnails(),
      this.finishAlbums(),
      this.rebuildBanner(),
    ]);
  }

  /** Turns each upload into a batch of thumbnail jobs. */
  async startAlbums(): Promise<void> {
    const store = this.#store;
    await this.#client.queue("uploads", { schema: AlbumJob }).work(async (job, signal) => {
      const { album } = job.value;
      // A retry replaces the batch of an attempt that failed before seal().
      const batch = await this.#client.batches.create({
        completion: { queue: "albums", body: { album } },
        unique: `album-${album}`,
        onFailure: "continue",
        expiresInMs: HOUR_MS,
      });
      if (batch.duplicate) return;
      signal.throwIfAborted();
      const [row] = store.sql<Album>`UPDATE albums SET batch = ${batch.id}
        WHERE id = ${album} RETURNING *`;
      if (row!.state === "canceled") return await this.cancel(album);

      const photos = store.photos(album).map(({ id }) => id);
      const receipts = await Promise.all(
        photos.map((photo) => batch.add(this.#thumbnails, { photo }, { signal })),
      );
      for (const [index, { id }] of receipts.entries()) {
        store.sql`UPDATE photos SET job = ${id} WHERE id = ${photos[index]!}`;
      }
      await batch.seal();
    });
  }

  /** The members of a batch. They report progress, and return the dimensions of the original. */
  async makeThumbnails(): Promise<void> {
    const store = this.#store;
    await this.#thumbnails.work(async (job, signal) => {
      const step = async (name: string): Promise<void> => {
        job.progress(name);
        // Jimp blocks the event loop, so yield to send the progress and receive a cancellation.
        await setImmediate();
        signal.throwIfAborted();
      };
      const { photo } = job.value;
      const [row] = store.sql<{ original: Uint8Array }>`
        SELECT original FROM photos WHERE id = ${photo}`;

      await step("decoding");
      const image = await decode(row!.original);
      const { width, height } = image;
      await step("resizing");
      const thumbnail = await thumbnailOf(image);
      await step("saving");
      store.sql`UPDATE photos SET thumbnail = ${thumbnail} WHERE id = ${photo}`;
      return { width, height };
    }, { concurrency: 4 });
  }

  /** The completion job. An album is published even if some of its photos have failed. */
  async finishAlbums(): Promise<void> {
    const store = this.#store;
    await this.#client.queue("albums", { schema: AlbumJob }).work(async (job) => {
      const { state, succeeded, failed } = await this.#client.batches.status(job.batchId!);
      const [album] = store.sql<Album>`UPDATE albums SET state = ${state}
        WHERE id = ${job.value.album} AND state <> 'canceled' RETURNING *`;
      if (!album) return; // The user canceled the album.

      for (const photo of store.photos(album.id)) {
        store.sql`UPDATE photos SET caption = ${await this.caption(photo)} WHERE id = ${photo.id}`;
      }
      // A burst of albums causes one rebuild.
      const debounce = { unique: "banner", debounceMs: 10_000, debounceMaxMs: 60_000 };
      await this.#client.queue("banner").publish("rebuild", debounce);
      // Published atomically with the ack, so a retry cannot notify twice.
      const body = { title: album.title, state, succeeded, failed };
      await job.ack({ publish: [{ queue: "notifications", body }] });
    });
  }

  /** The debounced follow-up: a banner of the newest thumbnails. */
  async rebuildBanner(): Promise<void> {
    const store = this.#store;
    await this.#client.queue("banner").work(async () => {
      const rows = store.sql<{ thumbnail: Uint8Array }>`
        SELECT thumbnail FROM photos JOIN albums ON albums.id = album
        WHERE state = 'completed' AND thumbnail IS NOT NULL ORDER BY photos.id DESC LIMIT 8`;
      if (rows.length === 0) return;
      const image = await bannerOf(rows.map(({ thumbnail }) => thumbnail));
      store.sql`INSERT INTO banner (image) VALUES (${image})`;
      store.sql`DELETE FROM banner WHERE id < (SELECT max(id) FROM banner)`;
    });
  }

  /** Cancels an album, even if its batch does not exist yet. A finished album is not changed. */
  async cancel(album: number): Promise<void> {
    const [row] = this.#store.sql<Album>`UPDATE albums SET state = 'canceled'
      WHERE id = ${album} AND state IN ('processing', 'canceled') RETURNING *`;
    if (row?.batch) await this.#client.batches.cancel(row.batch);
  }

  /** Describes a photo by the result, error, progress or state of its job. */
  async caption(photo: Photo): Promise<string> {
    if (photo.caption !== null || photo.job === null) return photo.caption ?? "waiting";
    const { state, result, error, progress } = await this.#thumbnails.job(photo.job);
    if (result) return `${result.width} × ${result.height}`;
    return state === "running" ? String(progress ?? state) : error ?? state;
  }

  /** The percentage of an album's jobs that have finished. */
  async percent(album: Album): Promise<number> {
    if (album.batch === null) return 0;
    const { total, pending } = await this.#client.batches.status(album.batch);
    return total === 0 ? 0 : Math.round(100 * (total - pending) / total);
  }
}
