/**
 * A producer or a worker, with a counter. Arguments: the role, the path for its counts, and the
 * address of the node.
 *
 * Each role has a process, so that its turns do not depend on the order of the node's responses.
 * The worker writes a byte to stdout when it is ready for a job, and the producer reads it from
 * stdin. Jobs thus never overlap, however slow the machine is.
 *
 * @module
 */

import type { Queue } from "../../mod.ts";
import { BODY, Counter } from "./counter.ts";

const [role, path, server] = Deno.args as [string, string, string];
const counter = new Counter(path);
const signal = new Uint8Array(1);

async function produce(queue: Queue): Promise<void> {
  do {
    if (await Deno.stdin.read(signal) === null) throw new Error("The worker has ended too early");
    counter.startJob();
    await queue.publish(BODY);
  } while (counter.endJob());
}

function work(queue: Queue): Promise<void> {
  return new Promise((resolve, reject) => {
    let state: "waiting" | "acking" | "acked" = "waiting";
    counter.onRead = () => {
      if (state === "acking") state = "acked";
    };
    counter.onTurnEnd = () => {
      if (state !== "acked") return;
      state = "waiting";
      if (!counter.endJob()) return resolve();
      Deno.stdout.writeSync(signal);
      counter.startJob();
    };
    Deno.stdout.writeSync(signal);
    // Only a handler with exactly one parameter needs no abort signal of its own.
    queue.work((_job) => void (state = "acking"), { concurrency: 1 }).catch(reject);
  });
}

const { connect } = await import("../../mod.ts");
const client = await connect(server);
await (role === "producer" ? produce : work)(client.queue("jobs"));
// A graceful close would wait for slowed timers.
Deno.exit();
