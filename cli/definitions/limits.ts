/**
 * The limits of a definitions file. They leave room for the export of a cluster that has the most
 * queues and subscriptions that it can have.
 *
 * @module
 */

import type { InputLimit } from "../terminal/bounded_input.ts";

export const DEFINITIONS_LIMIT: InputLimit = {
  bytesMax: 128 * 1024 * 1024,
  kind: "definitions",
  fix: "split them into several files, and apply each without --prune",
};
