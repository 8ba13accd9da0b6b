/**
 * The request and response shapes of the SQS API. The TypeScript types and the codecs for both
 * protocols are derived from them.
 *
 * @module
 */

/** The type of a value. Binary values stay in Base64. */
export type Shape = "text" | "number" | "boolean" | ListShape | MapShape | RecordShape;

/** A list: `Name.1`, `Name.2` in a query, and an element for each item in XML. */
interface ListShape {
  readonly list: Shape;
  readonly as: string;
}

/** A map: `Name.1.KEY` and `Name.1.VALUE` in a query. */
interface MapShape {
  readonly map: Shape;
  readonly as: string;
  readonly key: string;
  readonly value: string;
}

interface RecordShape {
  readonly members: Members;
}

/** The members of a request, a response or a nested object, by name. */
export interface Members {
  readonly [name: string]: Shape;
}

/** The TypeScript type that a shape describes. */
export type ValueOf<S> = S extends "text" ? string
  : S extends "number" ? number
  : S extends "boolean" ? boolean
  : S extends { readonly list: infer Item } ? readonly ValueOf<Item>[]
  : S extends { readonly map: infer Value } ? { readonly [name: string]: ValueOf<Value> }
  : S extends { readonly members: infer M } ? RecordOf<M>
  : never;

/** The TypeScript type of a set of members, all of them optional. */
export type RecordOf<M> = { readonly [Name in keyof M]?: ValueOf<M[Name]> | undefined };

/** `Attribute.1.Name`, `Attribute.1.Value`: attributes of queues and of messages. */
function attributes<const S extends Shape>(map: S, as: string) {
  return { map, as, key: "Name", value: "Value" } as const;
}

const texts = (as: string) => ({ list: "text", as } as const);

const messageAttribute = {
  members: { StringValue: "text", BinaryValue: "text", DataType: "text" },
} as const;

/** An attribute of a message. A binary value is in Base64. */
export type MessageAttribute = ValueOf<typeof messageAttribute>;

const queue = { QueueUrl: "text" } as const;
const tags = { map: "text", as: "Tag", key: "Key", value: "Value" } as const;

const messageToSend = {
  MessageBody: "text",
  DelaySeconds: "number",
  MessageAttributes: attributes(messageAttribute, "MessageAttribute"),
  MessageSystemAttributes: attributes(messageAttribute, "MessageSystemAttribute"),
  MessageDeduplicationId: "text",
  MessageGroupId: "text",
} as const;

const sentMessage = {
  MessageId: "text",
  MD5OfMessageBody: "text",
  MD5OfMessageAttributes: "text",
  MD5OfMessageSystemAttributes: "text",
  SequenceNumber: "text",
} as const;

const failed = {
  list: { members: { Id: "text", SenderFault: "boolean", Code: "text", Message: "text" } },
  as: "BatchResultErrorEntry",
} as const;

function batch<const M extends Members>(entry: M, as: string) {
  return { ...queue, Entries: { list: { members: { Id: "text", ...entry } }, as } } as const;
}

function batchResult<const M extends Members>(entry: M, as: string) {
  const Successful = { list: { members: { Id: "text", ...entry } }, as } as const;
  return { Successful, Failed: failed } as const;
}

const receivedMessage = {
  MessageId: "text",
  ReceiptHandle: "text",
  MD5OfBody: "text",
  Body: "text",
  Attributes: attributes("text", "Attribute"),
  MD5OfMessageAttributes: "text",
  MessageAttributes: attributes(messageAttribute, "MessageAttribute"),
} as const;

const moveTask = {
  TaskHandle: "text",
  Status: "text",
  SourceArn: "text",
  DestinationArn: "text",
  MaxNumberOfMessagesPerSecond: "number",
  ApproximateNumberOfMessagesMoved: "number",
  ApproximateNumberOfMessagesToMove: "number",
  FailureReason: "text",
  StartedTimestamp: "number",
} as const;

/** An action of the API. */
export interface ActionShape {
  /** The AWS service that has the action, if it is not SQS. */
  readonly service?: "sts";
  readonly input: Members;
  /** The required parameters. */
  readonly needs?: readonly string[];
  readonly output?: Members;
}

/** All actions of the API. */
export const ACTIONS = {
  CreateQueue: {
    input: { QueueName: "text", Attributes: attributes("text", "Attribute"), tags },
    needs: ["QueueName"],
    output: queue,
  },
  DeleteQueue: { input: queue, needs: ["QueueUrl"] },
  GetQueueUrl: {
    input: { QueueName: "text", QueueOwnerAWSAccountId: "text" },
    needs: ["QueueName"],
    output: queue,
  },
  ListQueues: {
    input: { QueueNamePrefix: "text", MaxResults: "number", NextToken: "text" },
    output: { QueueUrls: texts("QueueUrl"), NextToken: "text" },
  },
  GetQueueAttributes: {
    input: { ...queue, AttributeNames: texts("AttributeName") },
    needs: ["QueueUrl"],
    output: { Attributes: attributes("text", "Attribute") },
  },
  SetQueueAttributes: {
    input: { ...queue, Attributes: attributes("text", "Attribute") },
    needs: ["QueueUrl", "Attributes"],
  },
  PurgeQueue: { input: queue, needs: ["QueueUrl"] },
  TagQueue: { input: { ...queue, Tags: tags }, needs: ["QueueUrl", "Tags"] },
  UntagQueue: { input: { ...queue, TagKeys: texts("TagKey") }, needs: ["QueueUrl", "TagKeys"] },
  ListQueueTags: { input: queue, needs: ["QueueUrl"], output: { Tags: tags } },
  AddPermission: {
    input: {
      ...queue,
      Label: "text",
      AWSAccountIds: texts("AWSAccountId"),
      Actions: texts("ActionName"),
    },
    needs: ["QueueUrl", "Label", "AWSAccountIds", "Actions"],
  },
  RemovePermission: { input: { ...queue, Label: "text" }, needs: ["QueueUrl", "Label"] },
  ListDeadLetterSourceQueues: {
    input: { ...queue, MaxResults: "number", NextToken: "text" },
    needs: ["QueueUrl"],
    output: { queueUrls: texts("QueueUrl"), NextToken: "text" },
  },

  SendMessage: {
    input: { ...queue, ...messageToSend },
    needs: ["QueueUrl", "MessageBody"],
    output: sentMessage,
  },
  SendMessageBatch: {
    input: batch(messageToSend, "SendMessageBatchRequestEntry"),
    needs: ["QueueUrl"],
    output: batchResult(sentMessage, "SendMessageBatchResultEntry"),
  },
  ReceiveMessage: {
    input: {
      ...queue,
      AttributeNames: texts("AttributeName"),
      MessageSystemAttributeNames: texts("MessageSystemAttributeName"),
      MessageAttributeNames: texts("MessageAttributeName"),
      MaxNumberOfMessages: "number",
      VisibilityTimeout: "number",
      WaitTimeSeconds: "number",
      ReceiveRequestAttemptId: "text",
    },
    needs: ["QueueUrl"],
    output: { Messages: { list: { members: receivedMessage }, as: "Message" } },
  },
  DeleteMessage: {
    input: { ...queue, ReceiptHandle: "text" },
    needs: ["QueueUrl", "ReceiptHandle"],
  },
  DeleteMessageBatch: {
    input: batch({ ReceiptHandle: "text" }, "DeleteMessageBatchRequestEntry"),
    needs: ["QueueUrl"],
    output: batchResult({}, "DeleteMessageBatchResultEntry"),
  },
  ChangeMessageVisibility: {
    input: { ...queue, ReceiptHandle: "text", VisibilityTimeout: "number" },
    needs: ["QueueUrl", "ReceiptHandle", "VisibilityTimeout"],
  },
  ChangeMessageVisibilityBatch: {
    input: batch(
      { ReceiptHandle: "text", VisibilityTimeout: "number" },
      "ChangeMessageVisibilityBatchRequestEntry",
    ),
    needs: ["QueueUrl"],
    output: batchResult({}, "ChangeMessageVisibilityBatchResultEntry"),
  },

  StartMessageMoveTask: {
    input: { SourceArn: "text", DestinationArn: "text", MaxNumberOfMessagesPerSecond: "number" },
    needs: ["SourceArn"],
    output: { TaskHandle: "text" },
  },
  CancelMessageMoveTask: {
    input: { TaskHandle: "text" },
    needs: ["TaskHandle"],
    output: { ApproximateNumberOfMessagesMoved: "number" },
  },
  ListMessageMoveTasks: {
    input: { SourceArn: "text", MaxResults: "number" },
    needs: ["SourceArn"],
    output: { Results: { list: { members: moveTask }, as: "ListMessageMoveTasksResultEntry" } },
  },

  GetCallerIdentity: {
    service: "sts",
    input: {},
    output: { Arn: "text", UserId: "text", Account: "text" },
  },
} as const satisfies { readonly [action: string]: ActionShape };

/** The name of an action. */
export type ActionName = keyof typeof ACTIONS;

export function shapeOf(action: ActionName): ActionShape {
  return ACTIONS[action];
}

/** The AWS service that a request for an action is signed for. */
export function serviceOf(action: ActionName): "sqs" | "sts" {
  return shapeOf(action).service ?? "sqs";
}

/** The input of an action. */
export type InputOf<A extends ActionName> = RecordOf<(typeof ACTIONS)[A]["input"]>;

/** The output of an action, if it has any. */
export type OutputOf<A extends ActionName> = (typeof ACTIONS)[A] extends
  { readonly output: infer Output } ? RecordOf<Output> : void;

/** A message in a send request, single or batched. */
export type MessageToSend = RecordOf<typeof messageToSend>;

/** The result of sending a message. */
export type SentMessage = RecordOf<typeof sentMessage>;

/** A message in a receive response. */
export type MessageToReceive = RecordOf<typeof receivedMessage>;
