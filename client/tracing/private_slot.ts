/**
 * Attaches a value to an object without a visible property.
 *
 * A `WeakMap` does the same, but with an entry per message, it doubles the time of garbage
 * collection.
 *
 * @module
 */

export interface PrivateSlot<Key extends object, Value> {
  get(key: Key): Value | undefined;
  set(key: Key, value: Value): void;
}

/** A subclass adds its private fields to the object that this constructor returns. */
class Existing {
  constructor(target: object) {
    return target;
  }
}

export function privateSlot<Key extends object, Value>(): PrivateSlot<Key, Value> {
  return class Slot extends Existing {
    #value: Value | undefined;

    static get(key: Key): Value | undefined {
      return #value in key ? key.#value : undefined;
    }

    static set(key: Key, value: Value): void {
      (#value in key ? key : new Slot(key)).#value = value;
    }
  };
}
