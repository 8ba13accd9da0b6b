/**
 * Migrating from Deno KV queues. Each Deno KV call is a comment above its FlowMQ equivalent.
 *
 *     flowmq dev
 *     deno run -A from_deno_kv.ts
 */

import { connect } from "http://127.0.0.1:7401/client.js";

// const kv = await Deno.openKv();
await using client = await connect();

// Deno KV has one queue per database. In FlowMQ, each kind of message can have its own queue and
// settings.
await client.ensureQueue("notes", { maxDeliveries: 4, backoffFirstMs: 100, backoffFactor: 5 });
const notes = client.queue("notes");

interface Note {
  readonly forUser: string;
  readonly text: string;
}

// await kv.enqueue({ forUser: "ada", text: "You have mail" });
await notes.publish({ forUser: "ada", text: "You have mail" });

// await kv.enqueue({ forUser: "ada", text: "Still there?" }, { delay: 1_000 });
await notes.publish({ forUser: "ada", text: "Still there?" }, { delayMs: 1_000 });

// await kv.enqueue({ forUser: "", text: "Hello?" }, {
//   backoffSchedule: [100, 500, 2_500],
//   keysIfUndelivered: [["undelivered", crypto.randomUUID()]],
// });
await notes.publish({ forUser: "", text: "Hello?" });

// kv.listenQueue(async (note: Note) => {
//   if (note.forUser === "") throw new Error("Missing recipient");
//   console.log(`${note.forUser}: ${note.text}`);
// });
const end = new AbortController();
Deno.addSignalListener("SIGINT", () => end.abort());
const working = notes.work((job) => {
  const note = job.value as Note;
  if (note.forUser === "") throw new Error("Missing recipient");
  console.log(`${note.forUser}: ${note.text}`);
}, { signal: end.signal });

// for await (const { value } of kv.list({ prefix: ["undelivered"] })) console.log("undelivered:",
// value);
while ((await notes.deadLetters()).length === 0) await new Promise((wake) => setTimeout(wake, 200));
for (const { body, death } of await notes.deadLetters()) {
  console.log("undelivered:", new TextDecoder().decode(body), death?.detail);
}
end.abort();
await working;
