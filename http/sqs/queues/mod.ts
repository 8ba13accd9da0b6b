/**
 * SQS actions on queues.
 *
 * @module
 */

import type { Operations } from "../protocol/call.ts";
import { attributeActions } from "./attribute_actions.ts";
import { permissionActions } from "./permission_actions.ts";
import { lifeActions } from "./life_actions.ts";
import { tagActions } from "./tag_actions.ts";

export const queueActions = {
  ...lifeActions,
  ...attributeActions,
  ...tagActions,
  ...permissionActions,
} satisfies Partial<Operations>;
