import { assertEquals, assertMatch } from "@std/assert";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";
import { requestJson, sqs } from "./sqs_client.ts";

/** The expected responses are those that the LocalStack project (Apache-2.0) recorded from SQS. */

interface Task {
  readonly Status: string;
  readonly TaskHandle?: string;
  readonly [name: string]: unknown;
}

const arnOf = (queue: string) => `arn:aws:sqs:us-east-1:000000000000:${queue}`;
const SourceArn = arnOf("dead");

async function tasksOf(url: string, MaxResults?: number): Promise<readonly Task[]> {
  const input = { SourceArn, ...(MaxResults === undefined ? {} : { MaxResults }) };
  const { Results = [] } = await sqs<{ Results?: readonly Task[] }>(
    url,
    "ListMessageMoveTasks",
    input,
  );
  return Results;
}

async function ended(url: string): Promise<Task> {
  let [task] = await tasksOf(url);
  await until("the task has ended", async () => {
    [task] = await tasksOf(url);
    return task?.Status !== "RUNNING";
  });
  return task!;
}

/**
 * Creates `orders`, which dead-letters to `dead` after one receive, and dead-letters `count`
 * messages.
 */
async function withDead(url: string, count: number): Promise<string> {
  await sqs(url, "CreateQueue", { QueueName: "dead" });
  const policy = JSON.stringify({ deadLetterTargetArn: SourceArn, maxReceiveCount: 1 });
  const { QueueUrl } = await sqs<{ QueueUrl: string }>(url, "CreateQueue", {
    QueueName: "orders",
    Attributes: { RedrivePolicy: policy },
  });
  for (let i = 0; i < count; i++) {
    await sqs(url, "SendMessage", { QueueUrl, MessageBody: `message-${i}` });
  }
  let received = 0;
  await until("all have died", async () => {
    const input = { QueueUrl, VisibilityTimeout: 0, MaxNumberOfMessages: 10 };
    const { Messages = [] } = await sqs<{ Messages?: unknown[] }>(url, "ReceiveMessage", input);
    received += Messages.length;
    const dead = { QueueUrl: `${url}/000000000000/dead`, AttributeNames: ["All"] };
    const { Attributes } = await sqs<{ Attributes: Record<string, string> }>(
      url,
      "GetQueueAttributes",
      dead,
    );
    return Attributes["ApproximateNumberOfMessages"] === `${count}`;
  });
  assertEquals(received, count);
  return QueueUrl;
}

async function receiveAll(url: string, QueueUrl: string, count: number): Promise<string[]> {
  const bodies: string[] = [];
  await until(`${count} messages are there`, async () => {
    const input = { QueueUrl, MaxNumberOfMessages: 10 };
    const { Messages = [] } = await sqs<{ Messages?: { Body: string }[] }>(
      url,
      "ReceiveMessage",
      input,
    );
    bodies.push(...Messages.map(({ Body }) => Body));
    return bodies.length >= count;
  });
  return bodies.sort();
}

Deno.test("a move task redrives dead letters to their source queue", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  const QueueUrl = await withDead(url, 3);
  assertEquals(await tasksOf(url), []);
  const { TaskHandle } = await sqs(url, "StartMessageMoveTask", { SourceArn });
  const { StartedTimestamp, ...task } = await ended(url);
  assertEquals(task, {
    Status: "COMPLETED",
    SourceArn,
    ApproximateNumberOfMessagesMoved: 3,
    ApproximateNumberOfMessagesToMove: 3,
  });
  assertEquals(Math.abs(StartedTimestamp as number - Date.now()) < 60_000, true);
  const expected = ["message-0", "message-1", "message-2"];
  assertEquals(await receiveAll(url, QueueUrl, 3), expected);
  const late = await requestJson(url, "CancelMessageMoveTask", { TaskHandle });
  assertEquals([late.status, late.body["message"]], [400, "Only active tasks can be cancelled."]);
  assertEquals(node.errors, []);
});

Deno.test("a move task honors its rate limit, can be canceled, and fails without its destination", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  await withDead(url, 10);
  await sqs(url, "CreateQueue", { QueueName: "attic" });
  const start = { SourceArn, DestinationArn: arnOf("attic"), MaxNumberOfMessagesPerSecond: 1 };
  const { TaskHandle } = await sqs(url, "StartMessageMoveTask", start);
  await until("one has moved", async () => {
    return (await tasksOf(url))[0]!["ApproximateNumberOfMessagesMoved"] as number > 0;
  });
  const [running] = await tasksOf(url);
  const { ApproximateNumberOfMessagesMoved: moved, StartedTimestamp, ...task } = running!;
  assertEquals<unknown>(task, {
    Status: "RUNNING",
    TaskHandle,
    ...start,
    ApproximateNumberOfMessagesToMove: 10,
  });
  assertEquals([typeof moved, typeof StartedTimestamp], ["number", "number"]);
  const twice = await requestJson(url, "StartMessageMoveTask", { SourceArn });
  assertMatch(twice.body["message"] as string, /^There is already a task running/);
  const cancelled = await sqs(url, "CancelMessageMoveTask", { TaskHandle });
  assertEquals((cancelled["ApproximateNumberOfMessagesMoved"] as number) < 10, true);
  assertEquals((await ended(url)).Status, "CANCELLED");

  await sqs(url, "StartMessageMoveTask", start);
  await sqs(url, "DeleteQueue", { QueueUrl: `${url}/000000000000/attic` });
  const { Status, FailureReason } = await ended(url);
  assertEquals([Status, FailureReason], ["FAILED", "AWS.SimpleQueueService.NonExistentQueue"]);
  const all = await tasksOf(url, 10);
  assertEquals(all.map(({ Status }) => Status), ["FAILED", "CANCELLED"]);
  assertEquals(all.some(({ TaskHandle }) => TaskHandle !== undefined), false);
  assertEquals(node.errors, []);
});

Deno.test("invalid move tasks are rejected with the errors of SQS", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  await withDead(url, 0);
  const refusalOf = async (action: string, input: Record<string, unknown>) => {
    const { status, headers, body } = await requestJson(url, action, input);
    const code = headers.get("x-amzn-query-error")?.replace(";Sender", "");
    return [status, code, body["message"]];
  };
  const invalid = [400, "InvalidParameterValue"];
  assertEquals(await refusalOf("CancelMessageMoveTask", { TaskHandle: "foobared" }), [
    ...invalid,
    "Value for parameter TaskHandle is invalid.",
  ]);
  const start = (input: Record<string, unknown>) =>
    refusalOf("StartMessageMoveTask", { SourceArn, ...input });
  assertEquals(await start({ SourceArn: arnOf("orders") }), [
    ...invalid,
    "Source queue must be configured as a Dead Letter Queue.",
  ]);
  for (const parameter of ["SourceArn", "DestinationArn"]) {
    assertEquals(await start({ [parameter]: arnOf("nowhere") }), [
      404,
      "ResourceNotFoundException",
      `The resource that you specified for the ${parameter} parameter doesn't exist.`,
    ]);
  }
  for (const MaxNumberOfMessagesPerSecond of [0, 501]) {
    assertEquals((await start({ MaxNumberOfMessagesPerSecond })).slice(0, 2), invalid);
  }
  assertEquals((await start({ DestinationArn: SourceArn })).slice(0, 2), invalid);
  assertEquals(node.errors, []);
});

Deno.test("a move task can start in the middle of a dead-letter chain, but not at its head", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  const QueueUrl = await withDead(url, 2);
  await sqs(url, "CreateQueue", { QueueName: "last" });
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: arnOf("last"), maxReceiveCount: 1 });
  await sqs(url, "SetQueueAttributes", { QueueUrl: "dead", Attributes: { RedrivePolicy } });
  const { body } = await requestJson(url, "StartMessageMoveTask", { SourceArn: arnOf("orders") });
  assertEquals(body["message"], "Source queue must be configured as a Dead Letter Queue.");

  await sqs(url, "StartMessageMoveTask", { SourceArn });
  const task = await ended(url);
  assertEquals([task.Status, task["ApproximateNumberOfMessagesMoved"]], ["COMPLETED", 2]);
  const input = { QueueUrl, WaitTimeSeconds: 10 };
  const { Messages } = await sqs<{ Messages: { Body: string }[] }>(url, "ReceiveMessage", input);
  assertEquals(Messages[0]!.Body, "message-0");
});
