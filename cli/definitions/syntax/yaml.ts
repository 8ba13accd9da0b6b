/**
 * Reads YAML in linear time, and records the line of each value.
 *
 * @module
 */

import {
  COLLECTION_STYLE,
  constructFromEvents,
  CORE_SCHEMA,
  type Event,
  EVENT_ID,
  getScalarValue,
  mergeTag,
  parseEvents,
  SCALAR_STYLE,
  YAML11_SCHEMA,
  YAMLException,
} from "npm:js-yaml@5.7.1";
import { formatBytes } from "../../../lib/text/sizes.ts";
import { DEFINITIONS_LIMIT, DEPTH_MAX, isTooDeep } from "./limits.ts";
import { foreignSyntax, INVISIBLE_CHARACTER, plainValueProblem } from "./mistakes.ts";

/** A finding whose line is known. */
export interface LineFinding {
  readonly line: number;
  readonly message: string;
}

/** The line of a value, or of its key, and the places of its fields or items. */
export interface Place {
  readonly line: number;
  readonly children?: ReadonlyMap<string | number, Place> | undefined;
}

export interface Syntax {
  readonly value?: unknown;
  readonly problems: readonly LineFinding[];
  /** The problems of values that start or end with an invisible character. */
  readonly invisibles: readonly LineFinding[];
  readonly isComplete: boolean;
  readonly root: Place;
}

export const UNREAD: Syntax = {
  problems: [],
  invisibles: [],
  isComplete: false,
  root: { line: 1 },
};

const SCHEMA = CORE_SCHEMA.withTags(mergeTag);

const TOO_DEEP = `Lists and maps are nested more than ${DEPTH_MAX} deep: check the brackets`;

/** The bytes that each value adds to the expanded size of aliases, besides its text. */
const VALUE_BYTES = 16;

export function readYaml(written: string): Syntax {
  let text = written;
  try {
    let events: Event[];
    try {
      events = eventsOf(text);
    } catch (error) {
      if ((error as YAMLException).reason !== "deficient indentation") throw error;
      events = eventsOf(text = indentClosingBrackets(text));
    }
    const [document, contents] = events;
    if (document?.type !== EVENT_ID.DOCUMENT) return UNREAD;
    const checker = new Checker(text, events);
    const { problems, invisibles } = checker;
    const root = checker.checkDocument();
    if (problems.length > 0) return { ...UNREAD, problems, invisibles };
    const isYaml11 = document.directives.some((one) => "version" in one && one.version === "1.1");
    const schema = isYaml11 ? YAML11_SCHEMA : SCHEMA;
    // The checker has bounded the merges.
    const [value] = constructFromEvents(events, { source: text, schema, maxTotalMergeKeys: -1 });
    // Aliases can nest deeper than the text does.
    if (isTooDeep(value)) return { ...UNREAD, problems: [{ line: 1, message: TOO_DEEP }] };
    const isFlow = "start" in contents! && contents.style === COLLECTION_STYLE.FLOW;
    return { value, problems, invisibles, root, isComplete: document.explicitEnd || isFlow };
  } catch (error) {
    if (!(error instanceof YAMLException)) throw error;
    return { ...UNREAD, problems: [describeSyntaxError(error, text)] };
  }
}

/**
 * The library rejects control characters in values, and tabs between them, which a stored file may
 * have. Events hold only offsets, so the values still come from the original text.
 */
function eventsOf(text: string): Event[] {
  const printable = text.replaceAll(/[^\P{Cc}\t\n]|[\ufffe\uffff]/gu, "_")
    .replaceAll(/(?<=\S) *\t[ \t]*/g, (blanks) => " ".repeat(blanks.length));
  return parseEvents(printable, { maxDepth: DEPTH_MAX });
}

/** The library also rejects a closing bracket in the column of its key. */
function indentClosingBrackets(text: string): string {
  const indented = text.replaceAll(/\n( *[\]}])/g, "\n $1");
  let [result, end] = ["", 0];
  // In a block scalar, the added space would change the value.
  for (const event of eventsOf(indented)) {
    if (event.type !== EVENT_ID.SCALAR || event.valueStart < 0) continue;
    const value = indented.slice(event.valueStart, event.valueEnd);
    result += indented.slice(end, event.valueStart) + value.replaceAll(/\n ( *[\]}])/g, "\n$1");
    end = event.valueEnd;
  }
  return result + indented.slice(end);
}

function describeSyntaxError({ reason, mark }: YAMLException, text: string): LineFinding {
  const line = lineCounter(text)(Math.min(mark?.position ?? 0, text.trimEnd().length));
  if (reason.includes("maxDepth")) return { line, message: TOO_DEEP };
  const foreign = foreignSyntax(text);
  if (foreign) return { line: lineCounter(text)(foreign.offset), message: foreign.message };
  // The rest of the reason quotes the file, which may contain secrets.
  return { line, message: `Invalid YAML or JSON: ${reason.replace(/(:| !<| ").*/s, "")}` };
}

/** Returns a function that converts ascending offsets to lines. */
export function lineCounter(text: string): (offset: number) => number {
  let line = 1;
  let end = text.indexOf("\n");
  return (offset) => {
    for (; end >= 0 && end < offset; end = text.indexOf("\n", end + 1)) line++;
    return line;
  };
}

/** Checks the events of a text before any value is built from them. */
class Checker {
  readonly problems: LineFinding[] = [];
  readonly invisibles: LineFinding[] = [];
  readonly #text: string;
  readonly #events: readonly Event[];
  readonly #lineAt: (offset: number) => number;
  /** The expanded size of each anchor's value, or `null` until that value ends. */
  readonly #anchors = new Map<string, number | null>();
  #next = 1;
  #offset = 0;
  /** The size of all values so far, and the part of it that aliases have added. */
  #bytes = 0;
  #aliasedBytes = 0;

  constructor(text: string, events: readonly Event[]) {
    this.#text = text;
    this.#events = events;
    this.#lineAt = lineCounter(text);
  }

  checkDocument(): Place {
    const root = this.#checkValue();
    if (this.#next + 1 < this.#events.length) {
      this.#offset = this.#text.indexOf("\n---", this.#offset) + 1;
      this.#reject("The file has several YAML documents: merge them into one");
    }
    return root;
  }

  /** @param key The key whose value this is, if any. */
  #checkValue(key?: string): Place {
    const event = this.#events[this.#next++] as Extract<Event, { anchorStart: number }>;
    const anchor = this.#text.slice(event.anchorStart, event.anchorEnd);
    const start = "start" in event ? event.start : "valueStart" in event ? event.valueStart : -1;
    // An empty value has no position.
    this.#offset = Math.max(this.#offset, start, event.anchorStart);
    const line = this.#lineAt(this.#offset);
    if (event.type === EVENT_ID.ALIAS) {
      this.#checkAlias(anchor);
      return { line };
    }
    const bytesBefore = this.#bytes;
    this.#bytes += VALUE_BYTES;
    if (anchor) this.#anchors.set(anchor, null);
    let children: Place["children"];
    if (event.type === EVENT_ID.SCALAR) {
      this.#bytes += event.valueEnd - event.valueStart;
      const mistake = event.style === SCALAR_STYLE.PLAIN &&
        plainValueProblem(getScalarValue(this.#text, event), key);
      if (mistake) this.#reject(mistake);
    } else children = this.#checkChildren(event.type === EVENT_ID.MAPPING);
    if (anchor) this.#anchors.set(anchor, this.#bytes - bytesBefore);
    return { line, children };
  }

  #checkChildren(isMapping: boolean): Place["children"] {
    const places = new Map<string | number, Place>();
    while (this.#events[this.#next]!.type !== EVENT_ID.POP) {
      if (isMapping) this.#checkField(places);
      else places.set(places.size, this.#checkValue());
    }
    this.#next++;
    return places;
  }

  #checkField(places: Map<string | number, Place>): void {
    const event = this.#events[this.#next]!;
    const { line } = this.#checkValue();
    let key = "";
    if (event.type === EVENT_ID.SCALAR) {
      key = getScalarValue(this.#text, event);
      // A key such as 007 must stay as it is written, and not become a number.
      if (event.style === SCALAR_STYLE.PLAIN && key !== "<<") {
        event.style = SCALAR_STYLE.SINGLE_QUOTED;
      }
    } else this.#reject("A key must be a string: put it in quotes");
    if (key === "__proto__") this.#reject('The key "__proto__" is reserved: rename it');
    const first = places.get(key);
    if (first !== undefined) {
      const problem = `Duplicate key ${JSON.stringify(key)}`;
      this.#reject(`${problem}: remove one of the two (the first is on line ${first.line})`);
    }
    const { children } = this.#checkValue(key);
    places.set(key, first ?? { line, children });
  }

  #checkAlias(anchor: string): void {
    const bytes = this.#anchors.get(anchor);
    const { bytesMax } = DEFINITIONS_LIMIT;
    if (bytes === undefined) {
      this.#reject("Unknown YAML alias: put a value that starts with * in quotes");
    } else if (bytes === null) {
      this.#reject("The alias or merge is a cycle: move it out of the value of its own anchor");
    } else if (this.#aliasedBytes <= bytesMax) {
      this.#bytes += bytes;
      this.#aliasedBytes += bytes;
      if (this.#aliasedBytes <= bytesMax) return;
      this.#reject(`Aliases expand to more than ${formatBytes(bytesMax)}: use fewer of them`);
    }
  }

  #reject(message: string): void {
    const list = message.startsWith(INVISIBLE_CHARACTER) ? this.invisibles : this.problems;
    list.push({ line: this.#lineAt(this.#offset), message });
  }
}
