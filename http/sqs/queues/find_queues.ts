/**
 * Finds queues, one by its name or many a page at a time.
 *
 * @module
 */

import { coreOf } from "../../../client/client.ts";
import { hasCode } from "../../../client/common/errors.ts";
import { ErrorCode, type QueueInfo, QueueNotFoundError } from "../../../client/mod.ts";
import type { ReplyTo } from "../../../wire/mod.ts";
import type { Call } from "../protocol/call.ts";
import { badValue } from "../protocol/errors.ts";

/** How many queues an answer can have. */
const RESULTS_MAX = 1_000;

/** What a request says of the page that it wants. */
interface PageRequest {
  readonly MaxResults?: number | undefined;
  /** The name of the last queue of the page before. */
  readonly NextToken?: string | undefined;
}

/** The names of some queues. */
interface QueuePage {
  readonly names: readonly string[];
  /** Leads to the next page. There is one only for those who say how many queues they want. */
  readonly next: string | undefined;
}

/** Finds a queue as it is now; `undefined` if there is none. */
export async function findQueue(call: Call, name: string): Promise<QueueInfo | undefined> {
  try {
    return await coreOf(call.client).queues.refresh(name, call.wait);
  } catch (error) {
    if (error instanceof QueueNotFoundError) return undefined;
    throw error;
  }
}

/**
 * Lists the names of queues in their order.
 *
 * @param prefix What all of them begin with.
 * @param fits Whether a queue belongs to the list.
 */
export async function listQueues(
  call: Call,
  { MaxResults, NextToken = "" }: PageRequest,
  prefix: string,
  fits: (queue: QueueInfo) => boolean = () => true,
): Promise<QueuePage> {
  const max = MaxResults ?? RESULTS_MAX;
  if (max < 1 || max > RESULTS_MAX) {
    throw badValue(
      "Value for parameter MaxResults is invalid. Reason: MaxResults must be an integer between " +
        `1 and ${RESULTS_MAX}.`,
    );
  }
  const names: string[] = [];
  const queues = NextToken > prefix ? queuesAfter(call, NextToken) : queuesFrom(call, prefix);
  for await (const queue of queues) {
    if (!queue.name.startsWith(prefix)) break;
    if (queue.state === "deleting" || !fits(queue)) continue;
    if (names.length === max) {
      return { names, next: MaxResults === undefined ? undefined : names.at(-1) };
    }
    names.push(queue.name);
  }
  return { names, next: undefined };
}

/** Whether any queue that the caller can see meets a condition. */
export async function someQueue(call: Call, fits: (queue: QueueInfo) => boolean): Promise<boolean> {
  const { names } = await listQueues(call, { MaxResults: 1 }, "", fits);
  return names.length > 0;
}

/** The queue with this very name, and those behind it. */
async function* queuesFrom(call: Call, name: string): AsyncGenerator<QueueInfo> {
  const first = name === "" ? undefined : await findVisible(call, name);
  if (first !== undefined) yield first;
  yield* queuesAfter(call, name);
}

/** Finds a queue; `undefined` also if the caller may not know whether there is one. */
async function findVisible(call: Call, name: string): Promise<QueueInfo | undefined> {
  try {
    return await findQueue(call, name);
  } catch (error) {
    if (hasCode(error, ErrorCode.permissionDenied)) return undefined;
    throw error;
  }
}

async function* queuesAfter(call: Call, name: string): AsyncGenerator<QueueInfo> {
  let after: string | undefined = name;
  while (after !== undefined) {
    const page: ReplyTo<"listQueues"> = await coreOf(call.client).shards.ask(
      "list the queues",
      { kind: "listQueues", after },
      call.wait,
    );
    yield* page.queues;
    after = page.next;
  }
}
