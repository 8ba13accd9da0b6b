/**
 * Lets a test set the system clock of its own process ahead.
 *
 * @module
 */

const { now } = Date;
let aheadMs = 0;

Date.now = () => now() + aheadMs;
globalThis.Date = new Proxy(Date, {
  construct: (target, args, derived) =>
    Reflect.construct(target, args.length > 0 ? args : [Date.now()], derived),
});

export function setDatesAhead(ms: number): void {
  aheadMs = ms;
}
