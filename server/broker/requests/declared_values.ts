/**
 * Compares a request for a queue or topic with the earlier declarations (`declared_settings.ts`).
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import { newQueueDefaults } from "../../../format/rules/new_queue_defaults.ts";
import {
  type GivenSettings,
  pickSettings,
  queueSettings,
  settingsDifferences,
} from "../../../format/settings.ts";
import { changedTags } from "../../../format/tags.ts";
import { topicTarget } from "../../../format/topic.ts";
import type { RequestOf } from "../../../lib/wire/mod.ts";
import { editedSettings, fingerprintsOf } from "../../queue/catalog/declared_settings.ts";
import { isReplyQueue } from "../../queue/mod.ts";
import type { ShardCall } from "./shard_call.ts";

interface Comparison<Given> {
  /** The given values, without those that would undo an edit. */
  readonly unedited: Given;
  /** The field of the command that stores the declaration. */
  readonly stored: { readonly declared?: readonly string[] };
}

/**
 * A creation is a declaration unless it must match an existing queue exactly. An edit yields to
 * earlier edits only if it is marked as a declaration, and is stored as one unless it is marked
 * otherwise.
 */
export function compareQueueDeclaration(
  call: ShardCall,
  request: RequestOf<"createQueue" | "editQueue">,
): Comparison<typeof request.settings> {
  const { name, settings, isDeclaration } = request;
  const current = call.shard.machine.catalog?.find(name)?.settings;
  const isCreation = request.kind === "createQueue";
  // The ports compare declarations by the rules of their protocols.
  const isExempt = request.portTags || isCreation && request.implied || isReplyQueue(name);
  const isExact = isDeclaration === false || isCreation && request.acceptExisting;
  if (isExempt || isExact && current !== undefined) return { unedited: settings, stored: {} };
  const names = Object.keys(settings).map(settingOf);
  const values = pickSettings(queueSettings({ ...current, ...settings }), names);
  return compare(call, name, settings, values, isCreation || isDeclaration ? current : undefined);
}

export function compareTopicDeclaration(
  call: ShardCall,
  { topic, options, ifExists, mustExist, portTags }: RequestOf<"createTopic">,
): Comparison<typeof options> {
  const info = call.shard.machine.catalog!.topics.find(topic);
  const isExempt = mustExist || portTags || info !== undefined && ifExists !== "update";
  if (isExempt) return { unedited: options, stored: {} };
  const current = info && { ...info.topic, tags: info.settings.tags };
  const { changeTags, ...values } = options;
  const tags = changeTags && changedTags(values.tags ?? current?.tags ?? {}, changeTags);
  return compare(call, topicTarget(topic), options, { ...values, ...tags && { tags } }, current);
}

/** @param values What the settings in `given` would become. */
function compare<Given extends object>(
  { shard: { machine: { catalog, level } } }: ShardCall,
  name: string,
  given: Given,
  values: object,
  current?: object,
): Comparison<Given> {
  const declared = hasFeature(level, "declaredSettings") ? fingerprintsOf(values) : [];
  if (declared.length === 0) return { unedited: given, stored: {} };
  const edited = current ? editedSettings(catalog!.declaredFor(name), current, values) : [];
  const entries = Object.entries(given).filter(([field]) => !edited.includes(settingOf(field)));
  return { unedited: Object.fromEntries(entries) as Given, stored: { declared } };
}

/**
 * Adds its defaults to a declaration, if no program or operator has given the queue settings. Some
 * defaults depend on other settings, such as `order` on `fairKeys`, and must be the same whether a
 * publisher or the declaration has created the queue.
 */
export function withFirstDefaults(
  call: ShardCall,
  name: string,
  given: GivenSettings,
): GivenSettings {
  const { catalog } = call.shard.machine;
  const queue = catalog?.find(name);
  if (!catalog || !queue || catalog.declaredFor(name).length > 0) return given;
  const createdWith = (settings: GivenSettings) =>
    catalog.policies.completed(name, catalog.withDefaults(name, settings), Object.keys(settings));
  if (settingsDifferences(queue.settings, createdWith({})).length > 0) return given;
  const defaults = newQueueDefaults(name, given, catalog.policies.of(name));
  return { ...pickSettings(createdWith(given), Object.keys(defaults)), ...given };
}

function settingOf(field: string): string {
  return field === "changeTags" ? "tags" : field;
}
