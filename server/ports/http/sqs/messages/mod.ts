/**
 * SQS actions on messages.
 *
 * @module
 */

import type { Operations } from "../protocol/call.ts";
import { receiving } from "./receiving.ts";
import { sending } from "./sending.ts";
import { settling } from "./settling.ts";

export const messageActions = {
  ...sending,
  ...receiving,
  ...settling,
} satisfies Partial<Operations>;
