/**
 * Decodes all properties of a message, for tests. The port itself decodes single values.
 *
 * @module
 */

import { PROPERTY_FIELDS } from "./methods.ts";
import { type BasicProperties, propertyOf } from "./properties.ts";

export function decodeProperties(properties: Uint8Array): BasicProperties {
  const entries = PROPERTY_FIELDS.map(([name]) => [name, propertyOf(properties, name)]);
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
}
