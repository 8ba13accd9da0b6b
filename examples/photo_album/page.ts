/** The HTML. The `html` tag escapes every value, so titles and file names stay text. */

import { html } from "npm:hono@5.0.10/html";
import type { Jobs } from "./jobs.ts";
import type { Album, Store } from "./store.ts";

type Html = ReturnType<typeof html>;

// deno-fmt-ignore
export const page: Html = html`<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Photo album</title>
<link rel="icon" href="data:,">
<style>
  :root { color-scheme: light dark; font: 1rem/1.5 system-ui; overflow-wrap: anywhere }
  body { max-width: 60rem; margin: 2rem auto; padding: 0 1rem }
  form, header, ul { display: flex; flex-wrap: wrap; gap: 1rem; padding: 0 }
  header, form { align-items: center }
  li { display: grid; align-content: start; width: 9rem; font-size: .85rem }
  li > :first-child { width: 9rem; height: 9rem; border-radius: .5rem; background: #8883 }
  .banner { max-width: 100%; max-height: 7.5rem; margin-top: 1.5rem }
</style>
<h1>Photo album</h1>
<form method="post" action="/albums" enctype="multipart/form-data">
  <label>Title <input name="title" maxlength="100" required></label>
  <label>Up to 20 photos, 50 MiB in total
    <input name="photos" type="file" accept="image/jpeg,image/png" multiple required></label>
  <button>Upload</button>
</form>
<main></main>
<script type="module">
  let shown;
  while (true) {
    const text = await fetch("/gallery").then((r) => r.ok ? r.text() : shown).catch(() => shown);
    if (text !== shown) document.querySelector("main").innerHTML = shown = text;
    await new Promise((resolve) => setTimeout(resolve, 500));
  }
</script>`;

/** The part of the page that changes. */
export async function gallery(store: Store, jobs: Jobs): Promise<Html> {
  const [banner] = store.sql<{ id: number }>`SELECT id FROM banner ORDER BY id DESC`;
  const [notification] = store.sql<{ text: string }>`
    SELECT text FROM notifications ORDER BY rowid DESC LIMIT 1`;
  const albums = store.sql<Album>`SELECT * FROM albums ORDER BY id DESC LIMIT 10`;
  // deno-fmt-ignore
  return html`
    ${banner && html`<img class="banner" src="/banners/${banner.id}" alt="The newest photos">`}
    ${notification && html`<p>Last notification: ${notification.text}</p>`}
    ${await Promise.all(albums.map((album) => section(album, store, jobs)))}`;
}

// deno-fmt-ignore
async function section(album: Album, store: Store, jobs: Jobs): Promise<Html> {
  const isProcessing = album.state === "processing";
  const photos = store.photos(album.id).map(async (photo) => html`
    <li>
      ${photo.hasThumbnail ? html`<img src="/thumbnails/${photo.id}" alt="">` : html`<div></div>`}
      <b>${photo.name}</b> ${isProcessing ? await jobs.caption(photo) : photo.caption}
    </li>`);
  const list = await Promise.all(photos);
  const status = !isProcessing ? album.state : html`
    <progress max="100" value="${await jobs.percent(album)}" aria-label="Progress"></progress>
    <form method="post" action="/albums/${album.id}/cancel"><button>Cancel</button></form>`;
  return html`<section><header><h2>${album.title}</h2> ${status}</header><ul>${list}</ul></section>`;
}
