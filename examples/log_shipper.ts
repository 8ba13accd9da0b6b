/**
 * Ships log lines through a queue, and stores them in batches of 100.
 *
 *     flowmq dev
 *     tail -f /var/log/syslog | deno run -A log_shipper.ts # without a pipe, it uses sample lines
 */

import { TextLineStream } from "jsr:@std/streams@1";
import { connect } from "http://127.0.0.1:7401/client.js";

const sample = "GET /\nGET /basket\nPOST /orders\n";
const log = Deno.stdin.isTerminal() ? new Blob([sample]).stream() : Deno.stdin.readable;

await using client = await connect();
const lines = client.queue("log");

/**
 * The producer publishes each line as a message. The stream applies backpressure if the cluster is
 * slower than the log.
 */
async function ship(): Promise<void> {
  await log
    .pipeThrough(new TextDecoderStream())
    .pipeThrough(new TextLineStream())
    .pipeTo(lines.writable({ headers: { host: Deno.hostname() }, ttlMs: 7 * 86_400_000 }));
}

/** The consumer acks each batch only after writing it to the file. */
async function store(path: string): Promise<number> {
  let count = 0;
  for await (const batch of lines.consume({ prefetch: 1_000, drain: true }).batches(100)) {
    const text = batch.deliveries.map((line) => `${line.headers.host} ${line.text()}\n`).join("");
    await Deno.writeTextFile(path, text, { append: true });
    await batch.ack();
    count += batch.length;
  }
  return count;
}

await ship();
const path = await Deno.makeTempFile({ suffix: ".log" });
console.log(`${await store(path)} lines written to ${path}`);
