/**
 * Generators for the converter's property tests.
 *
 * @module
 */

import * as fc from "fast-check";

const WORDS = ["a", "b", "ab", "eu", "/", ".", "amq", "default", "topic:"];

/** Short names from few words, so that expressions often match them. */
export const anyName: fc.Arbitrary<string> = fc.oneof(
  fc.constantFrom("a", "b", "ab", "a.b", "eu/a"),
  fc.array(fc.constantFrom(...WORDS, "*"), { minLength: 1, maxLength: 3 })
    .map((words) => words.join("")),
);

const atom = fc.constantFrom(
  ...WORDS,
  ...["\\.", ".*", ".+", "\\*", "^", "$", "[ab]", "[^a]", "[.a-c]", "\\w+", "a*", "b?", "a{2}"],
  ...["(a|b)", "(ab)+", "(?:a|^b)?", "(?!a)", "(?=b)", "(a*)*", "b{1,2}"],
);

const branch = fc.tuple(
  fc.constantFrom("", "^"),
  fc.array(atom, { minLength: 1, maxLength: 3 }),
  fc.constantFrom("", "$"),
).map(([start, atoms, end]) => start + atoms.join("") + end);

/** Expressions that mean the same in PCRE and in `RegExp`. */
export const anyRegex: fc.Arbitrary<string> = fc.oneof(
  fc.constantFrom(".*", "^a", "^ab", "b$", "^(a.*|amq\\.default)$", "^(?!amq\\.).*", "^a$"),
  fc.array(branch, { minLength: 1, maxLength: 2 }).map((branches) => branches.join("|")),
);
