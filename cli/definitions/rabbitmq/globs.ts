/**
 * Translates regular expressions to FlowMQ's patterns, in which `*` matches any characters.
 *
 * @module
 */

import { type AST, RegExpParser } from "npm:@eslint-community/regexpp@4.12.4";
import { nameProblem } from "../../../format/queue_name.ts";
import { matches, overlaps } from "../../../format/rules/glob.ts";
import { type Regex, translate } from "./regex.ts";

/** Patterns that match only names of some set. */
export interface Globs {
  readonly globs: readonly string[];
  /** Whether they match all of its names. */
  readonly isExact: boolean;
}

// An expansion is a string of literal bytes and these tokens, which are above every byte.
const START = "\u0100";
const END = "\u0101";
const STAR = "\u0102";
const ANY_BYTE = "\u0103";
/** `.+` */
const SOME_BYTES = "\u0104";
/** Text that may be empty. A `*` beside it matches that text too. */
const OPTIONAL = "\u0105";

const SOURCE_LENGTH_MAX = 4_096;
/** Bounds the depth of the recursion. */
const GROUPS_MAX = 256;
const EXPANSIONS_MAX = 64;
const EXPANSION_LENGTH_MAX = 512;
const CLASS_MEMBERS_MAX = 4;
const COPIES_MAX = 8;

const EVERY_NAME = new RegExp(
  `^(${STAR}?(${ANY_BYTE}${STAR}|${SOME_BYTES})|${STAR}${ANY_BYTE})${STAR}?$`,
);
const BESIDE_STAR = new RegExp(`${OPTIONAL}*${STAR}[${STAR}${OPTIONAL}]*`, "g");
const ANCHORED_START = new RegExp(`^[${STAR}${OPTIONAL}${START}]*${START}`);
const ANCHORED_END = new RegExp(`${END}[${STAR}${OPTIONAL}${END}]*$`);

/** The patterns for the names that an expression matches. No name is empty. */
export function globsOf({ source }: Regex): Globs {
  const tree = treeOf(source);
  if (tree === undefined) return { globs: [], isExact: false };
  let isExact = true;
  const narrowed = <T>(value: T): T => {
    isExact = false;
    return value;
  };
  const bounded = (all: string[]): string[] => {
    const kept = all.filter(({ length }) => length <= EXPANSION_LENGTH_MAX).slice(
      0,
      EXPANSIONS_MAX,
    );
    return kept.length < all.length ? narrowed(kept) : kept;
  };
  const joined = (parts: string[][]): string[] =>
    parts.reduce((heads, tails) => bounded(heads.flatMap((a) => tails.map((b) => a + b))), [""]);

  const expand = (node: AST.Node): string[] => {
    switch (node.type) {
      case "Pattern":
      case "Group":
      case "CapturingGroup":
        // A modifier, as in `(?i:a)`, changes what the group's characters match.
        if (node.type === "Group" && node.modifiers) return narrowed([]);
        return bounded(node.alternatives.flatMap(expand));
      case "Alternative":
        return joined(node.elements.map(expand));
      case "Assertion":
        if (node.kind === "start") return [START];
        return node.kind === "end" ? [END] : narrowed([]);
      case "Character":
        return [String.fromCharCode(node.value)];
      case "CharacterClassRange": {
        const { min, max } = node;
        const length = max.value - min.value + 1;
        return Array.from({ length }, (_, at) => String.fromCharCode(min.value + at));
      }
      case "CharacterClass": {
        const members = new Set(node.elements.flatMap(expand));
        const isListable = !node.negate && members.size > 0 && members.size <= CLASS_MEMBERS_MAX;
        return isListable ? [...members] : narrowed([]);
      }
      case "Quantifier": {
        const { element: body, min, max } = node;
        if (isDot(body) && max === Infinity && min <= 1) return [min === 0 ? STAR : SOME_BYTES];
        if (min === 0) return max === 1 ? bounded(["", ...expand(body)]) : [OPTIONAL];
        if (min > COPIES_MAX) return narrowed([]);
        return joined([...Array<string[]>(min).fill(expand(body)), [max > min ? OPTIONAL : ""]]);
      }
      default:
        return isDot(node) ? [ANY_BYTE] : narrowed([]);
    }
  };

  const toGlob = (expansion: string): string[] => {
    const text = (STAR + expansion + STAR).replace(ANCHORED_START, "").replace(ANCHORED_END, "")
      .replace(BESIDE_STAR, STAR);
    if (text === "") return [];
    if (EVERY_NAME.test(text)) return ["*"];
    if ([START, END, SOME_BYTES, "*"].some((token) => text.includes(token))) return narrowed([]);
    // An unescaped dot is usually meant as a dot.
    const literal = text.replaceAll(ANY_BYTE, ".").replaceAll(OPTIONAL, "");
    const bytes = Uint8Array.from(literal.replaceAll(STAR, "*"), (byte) => byte.charCodeAt(0));
    const glob = new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
    if (glob.includes("\ufffd") || nameProblem("", glob) !== undefined) return narrowed([]);
    return literal === text ? [glob] : narrowed([glob]);
  };

  const globs = withoutCovered(expand(tree).flatMap(toGlob));
  return { globs, isExact: isExact || globs.includes("*") };
}

/** The syntax tree; `undefined` if an expression is unsupported or too large, or ignores case. */
function treeOf(source: string): AST.Pattern | undefined {
  if (source.length > SOURCE_LENGTH_MAX || source.split("(").length > GROUPS_MAX) return undefined;
  const native = translate(source);
  if (native === undefined || native.ignoreCase) return undefined;
  return new RegExpParser().parseLiteral(String(native)).pattern;
}

/** No name contains a line break, which a dot does not match. */
function isDot(node: AST.Node): boolean {
  return node.type === "CharacterSet" && node.kind === "any";
}

/** Whether a pattern matches every name that another one matches. */
export function includes(outer: string, inner: string): boolean {
  // No pattern contains a control character, so only a `*` matches it.
  return matches(outer, inner.replaceAll("*", "\0"));
}

/** The patterns for the names that are in both sets. */
export function intersection(a: Globs, b: Globs): Globs {
  const inside = (inner: Globs, outer: Globs): string[] =>
    inner.globs.filter((glob) => outer.globs.some((other) => includes(other, glob)));
  const globs = withoutCovered([...inside(a, b), ...inside(b, a)]);
  const isKept = (glob: string): boolean => globs.some((kept) => includes(kept, glob));
  const isWhole = ({ globs, isExact }: Globs): boolean => isExact && globs.every(isKept);
  const isExact = isWhole(a) || isWhole(b) || a.isExact && b.isExact &&
      a.globs.every((one) =>
        isKept(one) || b.globs.every((two) => isKept(two) || !overlaps(one, two))
      );
  return { globs, isExact };
}

function withoutCovered(globs: readonly string[]): string[] {
  const distinct = [...new Set(globs)];
  return distinct.filter((glob) =>
    !distinct.some((other) => other !== glob && includes(other, glob))
  );
}
