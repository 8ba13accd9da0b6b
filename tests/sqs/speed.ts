/**
 * Compares the SQS API with the native client and, if installed, with moto, an in-memory test
 * server. The runs alternate, because machine speed varies.
 *
 * `deno run -A tests/sqs/speed.ts --seconds 5 --rounds 3 --moto moto_server` (needs `wrk`)
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { type Client, connect } from "../../mod.ts";
import { allocateAddresses } from "../loopback.ts";
import { BODY, CONNECTIONS, fill, httpUrlOf, runWrk } from "../process/wrk.ts";
import { until } from "../waiting.ts";

/** Unmeasured load, during which V8 optimizes the nodes' code. */
const WARM_UP_SECONDS = 5;

/** A backlog of this many messages per second of load does not run empty. */
const RECEIVED_PER_SECOND_MAX = 15_000;

/** The headers that SDKs send. moto identifies an SQS request by its credential. */
const headersOf = (action: string) => ({
  "X-Amz-Target": `AmazonSQS.${action}`,
  "Content-Type": "application/x-amz-json-1.0",
  "Authorization":
    "AWS4-HMAC-SHA256 Credential=test/20260101/us-east-1/sqs/aws4_request, SignedHeaders=host, Signature=00",
});

/** The same headers as a `wrk` script. */
const head = (action: string) =>
  Object.entries(headersOf(action)).map(([name, value]) => `headers["${name}"] = "${value}"`)
    .join("; ");

function sending(url: string, count: number): string {
  const entry = (i: number) => ({ Id: `${i}`, MessageBody: BODY });
  const [action, body] = count === 1
    ? ["SendMessage", { QueueUrl: url, MessageBody: BODY }]
    : ["SendMessageBatch", {
      QueueUrl: url,
      Entries: Array.from({ length: count }, (_, i) => entry(i)),
    }];
  return `local headers = {}; ${head(action as string)}
wrk.method = "POST"; wrk.headers = headers; wrk.body = '${JSON.stringify(body)}'`;
}

/** A script that receives messages, deletes earlier ones, and reports the count. */
function receiving(url: string, count: number): string {
  const ask = JSON.stringify({ QueueUrl: url, MaxNumberOfMessages: count });
  const start = `{"QueueUrl":"${url}",`;
  return `local received = {}
deleted = 0
function request()
  local headers = {}
  local handles = table.remove(received)
  if handles == nil then
    ${head("ReceiveMessage")}
    return wrk.format("POST", "/", headers, '${ask}')
  end
  deleted = deleted + #handles
  if ${count} == 1 then
    ${head("DeleteMessage")}
    return wrk.format("POST", "/", headers, '${start}"ReceiptHandle":' .. handles[1] .. '}')
  end
  ${head("DeleteMessageBatch")}
  local entries = {}
  for i, handle in ipairs(handles) do entries[i] = '{"Id":"' .. i .. '","ReceiptHandle":' .. handle .. '}' end
  return wrk.format("POST", "/", headers, '${start}"Entries":[' .. table.concat(entries, ",") .. ']}')
end
function response(status, headers, body)
  local handles = {}
  for handle in body:gmatch('"ReceiptHandle": ?("[^"]+")') do handles[#handles + 1] = handle end
  if #handles > 0 then received[#received + 1] = handles end
end
local thread
function setup(one) thread = one end
function done() print("Deleted: " .. thread:get("deleted")) end`;
}

/** The result of receiving and deleting. */
export interface Drained {
  readonly messagesPerSecond: number;
  readonly cpuSecondsPerMessage: number;
}

async function drain(
  server: string,
  script: string,
  seconds: number,
  pids: readonly number[] = [],
): Promise<Drained> {
  const { output, cpuSeconds } = await runWrk(server, script, seconds, pids);
  const deleted = Number(/Deleted: (\d+)/.exec(output)![1]);
  return { messagesPerSecond: deleted / seconds, cpuSecondsPerMessage: cpuSeconds / deleted };
}

/** Receives and deletes a backlog one by one, on three new nodes. */
export async function receiveOneByOne(program: SelfCommand, seconds: number): Promise<Drained> {
  await using cluster = await startCluster(program);
  const server = httpUrlOf(cluster.servers[0]!);
  const { QueueUrl } = await ask(server, "CreateQueue", { QueueName: "speed" });
  {
    await using client = await connect(cluster.servers);
    await fill(client.queue("speed"), RECEIVED_PER_SECOND_MAX * (WARM_UP_SECONDS + seconds));
  }
  const script = receiving(QueueUrl!, 1);
  await drain(server, script, WARM_UP_SECONDS);
  return await drain(server, script, seconds, cluster.nodes.map(({ pid }) => pid!));
}

function startCluster(program: SelfCommand): Promise<LocalCluster> {
  return LocalCluster.start({ nodes: 3, ...allocateAddresses(3), program });
}

async function ask(url: string, action: string, input: object): Promise<Record<string, string>> {
  const response = await fetch(url, {
    method: "POST",
    headers: headersOf(action),
    body: JSON.stringify(input),
  });
  return await response.json();
}

/**
 * Measures an SQS server: messages sent per second, and messages received and deleted per second.
 */
async function measure(server: string, count: number, seconds: number): Promise<[number, number]> {
  const QueueName = `speed-${crypto.randomUUID()}`;
  const { QueueUrl } = await ask(server, "CreateQueue", { QueueName });
  const url = QueueUrl!;
  const sent = (await runWrk(server, sending(url, count), seconds)).requestsPerSecond * count;
  // Receive for half the time, so that the queue does not run empty.
  const received = await drain(server, receiving(url, count), Math.ceil(seconds / 2));
  await ask(server, "DeleteQueue", { QueueUrl });
  return [sent, received.messagesPerSecond];
}

/** The same measurement with the native client and the same number of in-flight messages. */
async function measureClient(
  client: Client,
  count: number,
  seconds: number,
): Promise<[number, number]> {
  const queue = client.queue(`native-${crypto.randomUUID()}`);
  await client.createQueue(queue.name);
  const isOver = overAfter(seconds);
  let sent = 0;
  await Promise.all(Array.from({ length: CONNECTIONS }, async () => {
    while (!isOver()) {
      if (count === 1) await queue.publish(BODY);
      else await queue.publishBatch(Array.from({ length: count }, () => ({ body: BODY })));
      sent += count;
    }
  }));
  const isEnd = overAfter(seconds / 2);
  let received = 0;
  for await (const delivery of queue.consume({ prefetch: CONNECTIONS * count })) {
    void delivery.ack().then(() => received++);
    if (isEnd()) break;
  }
  const rate = received / (seconds / 2);
  await client.deleteQueue(queue.name);
  return [sent / seconds, rate];
}

function overAfter(seconds: number): () => boolean {
  const endMs = performance.now() + seconds * 1_000;
  return () => performance.now() >= endMs;
}

if (import.meta.main) {
  const { program } = await import("../process/program.ts");
  const { moto, ...flags } = parseArgs(Deno.args, { string: ["moto", "seconds", "rounds"] });
  const [seconds, rounds] = [Number(flags.seconds ?? 5), Number(flags.rounds ?? 3)];
  const MOTO = "http://127.0.0.1:18490/";
  const other = moto === undefined
    ? undefined
    : new Deno.Command(moto, { args: ["-H", "127.0.0.1", "-p", "18490"], stderr: "null" }).spawn();
  try {
    if (other !== undefined) {
      await until("moto answers", async () => {
        const response = await fetch(MOTO).catch(() => undefined);
        await response?.body?.cancel();
        return response !== undefined;
      });
    }
    await using cluster = await startCluster(program);
    const url = httpUrlOf(cluster.servers[0]!);
    await using client = await connect(cluster.servers);
    for (let round = 0; round < rounds; round++) {
      for (const count of [10, 1]) {
        const rates = {
          "SQS API": await measure(url, count, seconds),
          "client": await measureClient(client, count, seconds),
          ...(other === undefined ? {} : { moto: await measure(MOTO, count, seconds) }),
        };
        for (const [name, [sent, received]] of Object.entries(rates)) {
          const [a, b] = [sent, received].map((rate) => Math.round(rate).toLocaleString("en"));
          console.log(`${count} at a time, ${name}: ${a} sent, ${b} received and deleted a second`);
        }
      }
    }
  } finally {
    other?.kill();
  }
}
