/**
 * What programs have declared for a queue or topic, so that an unchanged declaration undoes no
 * edit.
 *
 * The catalog stores a fingerprint of each declared value, as `NAME=HASH`, oldest first. A setting
 * has been edited if its value is not the one that was declared last. It then keeps its value
 * against every value that was declared before, whichever program starts.
 *
 * @module
 */

import { hashKey } from "../structures/key_hash.ts";

/** Enough for every setting of a queue, and for some earlier values. */
const FINGERPRINTS_MAX = 64;

/** The estimated memory of one fingerprint. */
export const FINGERPRINT_BYTES = 56;

/** A topic omits the options that are off, so all such values have one fingerprint. */
function fingerprintOf([name, value]: readonly [string, unknown]): string {
  return `${name}=${hashKey(JSON.stringify(value || null)).toString(36)}`;
}

export function fingerprintsOf(values: object): string[] {
  return Object.entries(values).map(fingerprintOf);
}

/** Adds the fingerprints of a declaration, and drops the oldest beyond the limit. */
export function withDeclaration(declared: readonly string[], added: readonly string[]): string[] {
  return [...declared.filter((one) => !added.includes(one)), ...added].slice(-FINGERPRINTS_MAX);
}

/** The names of the values that repeat an earlier declaration, and would undo an edit. */
export function editedSettings(
  declared: readonly string[],
  current: object,
  values: object,
): string[] {
  return Object.entries(values).filter(([name, value]) => {
    const last = declared.findLast((one) => one.startsWith(`${name}=`));
    return declared.includes(fingerprintOf([name, value])) &&
      last !== fingerprintOf([name, Reflect.get(current, name)]);
  }).map(([name]) => name);
}
