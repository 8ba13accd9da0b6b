/**
 * Queue lookup and paginated listing.
 *
 * @module
 */

import { coreOf, ifQueueExists, ignoreCodes } from "../../../../../client/internal.ts";
import { ErrorCode, type QueueInfo } from "../../../../../client/mod.ts";
import type { Verb } from "../../../../../format/rules/permissions.ts";
import type { ReplyTo } from "../../../../../lib/wire/mod.ts";
import type { Call } from "../protocol/call.ts";
import { badValue } from "../protocol/errors.ts";

/** The maximum page size. */
const RESULTS_MAX = 1_000;

/** The pagination parameters of a request. */
interface PageRequest {
  readonly MaxResults?: number | undefined;
  /** The name of the last queue of the page before. */
  readonly NextToken?: string | undefined;
}

/** A page of queue names. */
interface QueuePage {
  readonly names: readonly string[];
  /** The token for the next page. Returned only if the request sets a page size. */
  readonly next: string | undefined;
}

/** Fetches the current state of a queue; `undefined` if it does not exist. */
export async function findQueue(
  call: Call,
  name: string,
  ...needs: Verb[]
): Promise<QueueInfo | undefined> {
  const { queues } = coreOf(call.client);
  return await ifQueueExists(queues.refresh(name, call.wait, ...needs), undefined);
}

/**
 * Lists queue names in sorted order.
 *
 * @param prefix Only names with this prefix.
 * @param predicate Whether a queue belongs to the list.
 */
export async function listQueues(
  call: Call,
  { MaxResults, NextToken = "" }: PageRequest,
  prefix: string,
  predicate: (queue: QueueInfo) => boolean = () => true,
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
    if (queue.state === "deleting" || !predicate(queue)) continue;
    if (names.length === max) {
      return { names, next: MaxResults === undefined ? undefined : names.at(-1) };
    }
    names.push(queue.name);
  }
  return { names, next: undefined };
}

/** Whether any queue that the caller can see meets a condition. */
export async function someQueue(
  call: Call,
  predicate: (queue: QueueInfo) => boolean,
): Promise<boolean> {
  const { names } = await listQueues(call, { MaxResults: 1 }, "", predicate);
  return names.length > 0;
}

/** The queue with exactly this name, and all that sort after it. */
async function* queuesFrom(call: Call, name: string): AsyncGenerator<QueueInfo> {
  const first = name === "" ? undefined : await findVisible(call, name);
  if (first !== undefined) yield first;
  yield* queuesAfter(call, name);
}

/** Finds a queue; `undefined` if it does not exist or the caller may not see it. */
async function findVisible(call: Call, name: string): Promise<QueueInfo | undefined> {
  return await findQueue(call, name).catch(ignoreCodes(ErrorCode.permissionDenied));
}

async function* queuesAfter(call: Call, name: string): AsyncGenerator<QueueInfo> {
  let after: string | undefined = name;
  while (after !== undefined) {
    const page: ReplyTo<"listQueues"> = await coreOf(call.client).shards.request(
      "list the queues",
      { kind: "listQueues", after },
      call.wait,
    );
    yield* page.queues;
    after = page.next;
  }
}
