/**
 * Actions that get and set queue attributes.
 *
 * @module
 */

import type { Operations } from "../protocol/call.ts";
import { missing } from "../protocol/errors.ts";
import {
  changeOf,
  checkAttributes,
  differences,
  isCreatedBySqs,
  needCounts,
  type QueueView,
  showAttributes,
} from "./attributes.ts";
import { changeQueue, checkDeadLetterQueue, queueOf, retroactiveSettings } from "./change_queue.ts";
import { isFifo } from "./fifo.ts";

export const attributeActions = {
  async GetQueueAttributes(call) {
    const { AttributeNames: names = [] } = call.input;
    const arnOf = (queue: string) => call.arnOf(queue);
    const counts = needCounts(names) ? await call.queue.info(call.wait) : undefined;
    const queue: QueueView = { ...(counts ?? await queueOf(call)), counts, arnOf };
    const shown = showAttributes(queue, names);
    return Object.keys(shown).length === 0 ? {} : { Attributes: shown };
  },

  async SetQueueAttributes(call) {
    const { Attributes } = call.input;
    if (Object.keys(Attributes).length === 0) throw missing("Attribute.Name");
    const arnOf = (queue: string) => call.arnOf(queue);
    const queue = { ...await queueOf(call, "manage"), arnOf };
    // Validate only changed values, so that a client can write back what it read even if that is
    // outside the SQS range.
    const others = differences(queue, Attributes);
    const attributes = differences(queue, checkAttributes(others, isFifo(queue)));
    if (Object.keys(attributes).length === 0) return;
    await checkDeadLetterQueue(call, attributes, isFifo(queue));
    const { settings, stored } = changeOf(attributes, Date.now());
    const retroactive = isCreatedBySqs(queue) && retroactiveSettings(isFifo(queue));
    await changeQueue(call, { settings: { ...retroactive, ...settings }, stored });
  },
} satisfies Partial<Operations>;
