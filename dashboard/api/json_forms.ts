/**
 * The types of the API's responses, derived from their shapes.
 *
 * @module
 */

import type { Activity } from "../../http/common/shapes.ts";

export type { Explanation } from "../../client/mod.ts";
export type * from "../../http/common/shapes.ts";
export type { Identity as Me } from "../../http/common/shapes.ts";

export type Consumer = Activity["consumers"][number];
