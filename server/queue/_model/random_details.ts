/**
 * Random message options, for the comparison with the reference model.
 *
 * @module
 */

import * as fc from "fast-check";
import type { MessageDetails } from "../../../format/commands.ts";

const debouncedDetails: fc.Arbitrary<MessageDetails> = fc.record(
  {
    unique: fc.constantFrom("u", "v"),
    debounceMs: fc.constantFrom(10, 60),
    debounceMaxMs: fc.constantFrom(60, 150),
    ttlMs: fc.constantFrom(150, 600),
    priority: fc.integer({ min: 0, max: 15 }),
    key: fc.constantFrom("a", "b"),
  },
  { requiredKeys: ["unique", "debounceMs"] },
);

/** The options of one message, possibly none. */
const messageDetails: fc.Arbitrary<MessageDetails> = fc.oneof(
  fc.constant({}),
  fc.record(
    {
      delayMs: fc.constantFrom(0, 30, 200),
      atMs: fc.constantFrom(500, 1_500),
      ttlMs: fc.constantFrom(20, 150, 600),
      priority: fc.integer({ min: 0, max: 15 }),
      unique: fc.constantFrom("u", "v", "w"),
      key: fc.constantFrom("a", "b", "c"),
    },
    { requiredKeys: [] },
  ),
  fc.record(
    {
      unique: fc.constantFrom("u", "v", "w"),
      uniqueForMs: fc.constantFrom(200, 1_000, 9_000),
      uniqueDigest: fc.constantFrom("1", "1\x1f", "1\x1f2"),
      key: fc.constantFrom("a", "b"),
    },
    { requiredKeys: ["unique", "uniqueForMs"] },
  ),
  fc.record(
    {
      unique: fc.constantFrom("u", "v", "w"),
      uniqueUntil: fc.constant("delivery" as const),
      delayMs: fc.constantFrom(30, 200),
      ttlMs: fc.constantFrom(150, 600),
    },
    { requiredKeys: ["unique", "uniqueUntil"] },
  ),
  debouncedDetails,
  fc.record({ key: fc.constantFrom("a", "b") }),
);
/** The options of a batch. Most batches have none. */
export const manyDetails = fc.oneof(
  { weight: 2, arbitrary: fc.constant(undefined) },
  { weight: 1, arbitrary: fc.array(messageDetails, { minLength: 5, maxLength: 5 }) },
);
/** The options of a batch whose messages replace each other. */
export const burstDetails = fc.array(debouncedDetails, { minLength: 5, maxLength: 5 });
/** The options that a schedule can set. */
export const scheduledDetails: fc.Arbitrary<MessageDetails> = fc.record(
  {
    ttlMs: fc.constantFrom(20, 600),
    priority: fc.integer({ min: 0, max: 15 }),
    key: fc.constantFrom("a", "b"),
  },
  { requiredKeys: [] },
);
