/** Runs the web server, the outbox relay and the workers in one process. See `README.md`. */

import * as telemetry from "npm:@opentelemetry/api@1.10.0";
import { connect } from "@flowmq/flowmq";
import { createQueues, Jobs } from "./jobs.ts";
import { Store } from "./store.ts";
import { createWeb } from "./web.ts";

const secret = Deno.env.get("FLOWMQ_POST_SECRET");
if (!secret) throw new Error("FLOWMQ_POST_SECRET is not set. Create a secret as README.md shows.");
const path = Deno.env.get("DATABASE") ?? "photo_album.db";

using store = new Store(path);
// The relay needs its own connection, on which it cannot see uncommitted rows.
using outbox = new Store(path);
await using client = await connect(Deno.env.get("FLOWMQ_SERVER"), { telemetry });
await createQueues(client);

const jobs = new Jobs(client, store);
const relay = client.relay({ dialect: "sqlite", query: outbox.query });
const web = createWeb({ store, jobs, secret, onUpload: relay.wake });
const port = Number(Deno.env.get("PORT") ?? 8000);
await using server = Deno.serve({ hostname: "127.0.0.1", port }, web.fetch);

for (const signal of ["SIGINT", "SIGTERM"] as const) {
  Deno.addSignalListener(signal, () => server.shutdown().then(() => client.close()));
}
await Promise.all([relay, jobs.work()]);
