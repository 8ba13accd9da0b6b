/**
 * Translates the error for a setting above a policy's limit, for the AMQP and SQS ports.
 *
 * @module
 */

/** By setting: its name in a protocol, and the conversion of its values if the unit differs. */
export type PortTerms = Readonly<
  Record<string, readonly [name: string, convert?: (value: number) => number]>
>;

/** The message of `aboveLimit` in `server/queue/policies/policies.ts`. */
const LIMIT_MESSAGE =
  /(Policy "[\w.-]+" limits )(\w+)( of "(?:[^"\\]|\\.)*" to )(\d+)(: requested value is )(-?\d+)/;

/** Rewrites that error with a protocol's names and units. Keeps other messages. */
export function inPortTerms(message: string, terms: PortTerms): string {
  return message.replace(LIMIT_MESSAGE, (all, start, setting, queue, limit, requested, value) => {
    if (!Object.hasOwn(terms, setting)) return all;
    const [name, convert = (same: number) => same] = terms[setting]!;
    return `${start}${name}${queue}${convert(Number(limit))}${requested}${convert(Number(value))}`;
  });
}
