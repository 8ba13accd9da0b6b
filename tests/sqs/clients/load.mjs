// Sends and receives with the AWS SDK until SIGTERM. Any error is fatal, because the
// SDK already retries transient errors. Prints the message count at the end.
import { setTimeout as sleep } from "node:timers/promises";
import * as sdk from "@aws-sdk/client-sqs";

const sqs = new sdk.SQSClient({ endpoint: process.env.SQS_URL });
const { QueueUrl } = await sqs.send(new sdk.CreateQueueCommand({ QueueName: "load" }));
const sent = new Set();
const received = new Set();
let isEnding = false;
process.on("SIGTERM", () => isEnding = true);

async function send(name) {
  for (let number = 0; !isEnding; number += 10) {
    const bodies = Array.from({ length: 10 }, (_, i) => `${name}-${number + i}`);
    const Entries = bodies.map((MessageBody) => ({ Id: MessageBody, MessageBody }));
    const { Failed } = await sqs.send(new sdk.SendMessageBatchCommand({ QueueUrl, Entries }));
    if (Failed?.length > 0) throw new Error(JSON.stringify(Failed));
    for (const body of bodies) sent.add(body);
    await sleep(25);
  }
}

async function receive(isDone) {
  while (!isDone()) {
    const command = new sdk.ReceiveMessageCommand({
      QueueUrl,
      MaxNumberOfMessages: 10,
      WaitTimeSeconds: 1,
    });
    const { Messages = [] } = await sqs.send(command);
    if (Messages.length === 0) continue;
    const Entries = Messages.map(({ ReceiptHandle }, i) => ({ Id: `${i}`, ReceiptHandle }));
    const { Failed } = await sqs.send(new sdk.DeleteMessageBatchCommand({ QueueUrl, Entries }));
    if (Failed?.length > 0) throw new Error(JSON.stringify(Failed));
    for (const { Body } of Messages) received.add(Body);
    if (received.size % 50 < 10) console.log(received.size);
  }
}

const sending = Promise.all([send("a"), send("b")]);
const hasAll = () => isEnding && [...sent].every((body) => received.has(body));
await Promise.all([sending, ...Array.from({ length: 6 }, () => receive(hasAll))]);
console.log(`done ${sent.size}`);
process.exit();
