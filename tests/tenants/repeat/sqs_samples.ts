/**
 * A sample of every SQS action.
 *
 * @module
 */

import type { ActionName } from "../../../server/ports/http/sqs/protocol/shapes.ts";
import { type Application, type Caller, KILOBYTE, type Step } from "./application.ts";
import { newDeadLetterQueue } from "./native_samples.ts";

const ACCOUNT = "000000000000";
const HOLD = { VisibilityTimeout: 3_600 };

const arnOf = ({ name }: { name: string }): string => `arn:aws:sqs:us-east-1:${ACCOUNT}:${name}`;

async function queue(app: Application): Promise<{ QueueUrl: string }> {
  return { QueueUrl: `${app.httpUrl}/${ACCOUNT}/${(await app.queue()).name}` };
}

async function newQueue(app: Application): Promise<{ QueueUrl: string }> {
  const input = { QueueName: `${app.freshName()}.fifo`, Attributes: { FifoQueue: "true" } };
  return { QueueUrl: (await app.sqs("CreateQueue", input)).QueueUrl! };
}

const fifoQueue = (app: Application) => app.once("data fifo", () => newQueue(app));

function message(app: Application): object {
  const id = app.freshName().padEnd(128, "k");
  return { MessageBody: "a", MessageGroupId: id, MessageDeduplicationId: id };
}

async function receive(caller: Caller, count: number): Promise<object[]> {
  const { app } = caller;
  const input = { ...await queue(app), ...HOLD, MaxNumberOfMessages: count };
  return await caller.supplied(await app.queue(), async () => {
    const { Messages = [] } = await app.sqs("ReceiveMessage", input);
    if (Messages.length === 0) return undefined;
    return Messages.map(({ ReceiptHandle }, i) => ({ Id: `${i}`, ReceiptHandle, ...HOLD }));
  });
}

async function addPermission({ app }: Caller): Promise<object> {
  const permission = { ...await newQueue(app), Label: app.freshName() };
  await app.sqs("AddPermission", { ...permission, AWSAccountIds: [ACCOUNT], Actions: ["*"] });
  return permission;
}

async function startMove(caller: Caller): Promise<object> {
  return await caller.app.sqs("StartMessageMoveTask", {
    SourceArn: arnOf(await newDeadLetterQueue(caller)),
    DestinationArn: arnOf(await caller.app.queue()),
    MaxNumberOfMessagesPerSecond: 1,
  });
}

export const SQS_SAMPLES: Readonly<Record<ActionName | `${ActionName} (${string})`, Step>> = {
  CreateQueue: ({ app }) => newQueue(app),
  DeleteQueue: async ({ app }) => app.sqs("DeleteQueue", await newQueue(app)),
  GetQueueUrl: async ({ app }) => app.sqs("GetQueueUrl", { QueueName: (await app.queue()).name }),
  ListQueues: ({ app }) => app.sqs("ListQueues", { QueueNamePrefix: app.freshName() }),
  GetQueueAttributes: async ({ app }) =>
    app.sqs("GetQueueAttributes", { ...await queue(app), AttributeNames: ["All"] }),
  SetQueueAttributes: async ({ app }, n) =>
    app.sqs("SetQueueAttributes", {
      ...await newQueue(app),
      Attributes: { Policy: JSON.stringify({ Id: n + KILOBYTE.repeat(7), Statement: [] }) },
    }),
  PurgeQueue: async ({ app }) => app.sqs("PurgeQueue", await queue(app)),
  async TagQueue({ app }) {
    const tags = Array.from({ length: 40 }, () => [app.freshName(), KILOBYTE.slice(0, 250)]);
    await app.sqs("TagQueue", { ...await newQueue(app), Tags: Object.fromEntries(tags) });
  },
  UntagQueue: async ({ app }) =>
    app.sqs("UntagQueue", { ...await queue(app), TagKeys: [app.freshName()] }),
  ListQueueTags: async ({ app }) => app.sqs("ListQueueTags", await queue(app)),
  AddPermission: addPermission,
  RemovePermission: async (c) => c.app.sqs("RemovePermission", await addPermission(c)),
  ListDeadLetterSourceQueues: async ({ app }) =>
    app.sqs("ListDeadLetterSourceQueues", await queue(app)),
  SendMessage: async ({ app }) =>
    app.sqs("SendMessage", { ...await fifoQueue(app), ...message(app) }),
  async SendMessageBatch({ app }) {
    const Entries = Array.from({ length: 10 }, (_, i) => ({ Id: `${i}`, ...message(app) }));
    await app.sqs("SendMessageBatch", { ...await fifoQueue(app), Entries });
  },
  ReceiveMessage: (c) => receive(c, 10),
  async "ReceiveMessage (attempt id)"({ app }) {
    const fifo = await fifoQueue(app);
    await app.sqs("SendMessage", { ...fifo, ...message(app), MessageBody: KILOBYTE.repeat(10) });
    await app.sqs("ReceiveMessage", { ...fifo, ...HOLD, ReceiveRequestAttemptId: app.freshName() });
  },
  async "ReceiveMessage (long poll)"({ app }) {
    await app.sqs("ReceiveMessage", await queue(app));
    app.abandon(app.sqs("ReceiveMessage", { ...await queue(app), WaitTimeSeconds: 20 }));
  },
  DeleteMessage: async (c) =>
    c.app.sqs("DeleteMessage", { ...await queue(c.app), ...(await receive(c, 1))[0] }),
  DeleteMessageBatch: async (c) =>
    c.app.sqs("DeleteMessageBatch", { ...await queue(c.app), Entries: await receive(c, 10) }),
  ChangeMessageVisibility: async (c) =>
    c.app.sqs("ChangeMessageVisibility", { ...await queue(c.app), ...(await receive(c, 1))[0] }),
  ChangeMessageVisibilityBatch: async (c) =>
    c.app.sqs("ChangeMessageVisibilityBatch", {
      ...await queue(c.app),
      Entries: await receive(c, 10),
    }),
  StartMessageMoveTask: startMove,
  CancelMessageMoveTask: async (c) => c.app.sqs("CancelMessageMoveTask", await startMove(c)),
  ListMessageMoveTasks: async ({ app }) =>
    app.sqs("ListMessageMoveTasks", { SourceArn: arnOf(await app.queue()) }),
  GetCallerIdentity: ({ app }) => app.sqs("GetCallerIdentity", {}),
};
