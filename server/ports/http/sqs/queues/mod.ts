/**
 * SQS actions on queues.
 *
 * @module
 */

import type { Operations } from "../protocol/call.ts";
import { attributeActions } from "./attribute_actions.ts";
import { permissionActions } from "./permission_actions.ts";
import { lifecycleActions } from "./lifecycle_actions.ts";
import { tagActions } from "./tag_actions.ts";

export const queueActions = {
  ...lifecycleActions,
  ...attributeActions,
  ...tagActions,
  ...permissionActions,
} satisfies Partial<Operations>;
