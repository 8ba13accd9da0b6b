/**
 * Opens a named producer: finds its partition, and waits for its next sequence number.
 *
 * @module
 */

import { argumentRangeError, argumentTypeError } from "../../lib/wire/mod.ts";
import { untilAborted } from "../../lib/runtime/waiting.ts";
import type { ClientCore } from "../cluster/core.ts";
import { signalOf } from "../common/deadline.ts";
import { checkOptions, clientLimits, positiveMs } from "../common/options.ts";
import type { MessageSchema } from "../typed/message_schema.ts";
import { NamedProducer, type ProducerOptions } from "./named_producer.ts";

/** See `Queue.producer()`. */
export async function openProducer<Body>(
  core: ClientCore,
  queue: string,
  name: string,
  options: ProducerOptions,
  schema: MessageSchema<unknown> | undefined,
): Promise<NamedProducer<Body>> {
  if (typeof name !== "string" || !name.isWellFormed()) {
    throw argumentTypeError(
      `Cannot open a producer whose name is not a well-formed string: current value is ${name}`,
    );
  }
  if (name.length === 0 || name.length > clientLimits.producerNameLengthMax) {
    throw argumentRangeError(
      `Cannot open a producer: its name must have 1 to ${clientLimits.producerNameLengthMax} ` +
        `characters, but has ${name.length}`,
    );
  }
  checkOptions("open a producer", options, ["partition", "create"]);
  const { partition: number = 0, create = true, timeoutMs = core.settings.requestTimeoutMs } =
    options;
  const signal = signalOf(options.signal);
  const wait = { signal, timeoutMs: positiveMs("timeoutMs", timeoutMs) };
  // Bypass the cache. If the cached queue was deleted, only the first publish would notice.
  core.queues.evict(queue);
  const { partitions, settings: { messageBytesMax }, topic } = create
    ? await core.queues.findOrCreate(queue, wait, "publish")
    : await core.queues.find(queue, wait, "publish");
  const partition = partitions.find((one) => one.number === number);
  if (partition === undefined) {
    throw argumentRangeError(
      `Cannot publish to partition ${number} of queue ${JSON.stringify(queue)}: ` +
        `its partition count is ${partitions.length}`,
    );
  }
  const { id: partitionId, shard } = partition;
  const where = { queue, partitionId, number, shard };
  const producer = new NamedProducer<Body>(
    name,
    core,
    where,
    timeoutMs,
    schema,
    messageBytesMax,
    topic !== undefined,
  );
  try {
    await untilAborted(producer.opened(), signal);
    return producer;
  } catch (error) {
    void producer.close();
    throw error;
  }
}
