/**
 * Routing without indexes: every subscription is tested against the message.
 *
 * @module
 */

import { matches } from "../../../format/rules/glob.ts";
import type { Route, RoutingLabels } from "../routing/router.ts";

/** The targets of the routes that match, each once, sorted by name. */
export function naiveMatch(routes: readonly Route[], labels: RoutingLabels): string[] {
  const matching = routes.filter((route) => isMatch(route, labels));
  return [...new Set(matching.map(({ target }) => target))].sort();
}

function isMatch(route: Route, { routingKey = "", headers = {}, key }: RoutingLabels): boolean {
  const own = new Map(Object.entries(headers));
  const results = Object.entries(route.headers ?? {})
    .map(([name, value]) => value === null ? own.has(name) : own.get(name) === value);
  const needsOne = route.headers !== undefined && route.match === "any";
  return (route.routingKey === undefined || route.routingKey === routingKey) &&
    (route.pattern === undefined || matchesWords(wordsOf(route.pattern), wordsOf(routingKey))) &&
    (needsOne ? results.includes(true) : !results.includes(false)) &&
    (route.keyGlob === undefined || key !== undefined && matches(route.keyGlob, key)) &&
    Object.entries(route.headerGlobs ?? {})
      .every(([name, glob]) => own.has(name) && matches(glob, own.get(name)!));
}

function wordsOf(text: string): string[] {
  return text === "" ? [] : text.split(".");
}

function matchesWords([first, ...rest]: string[], words: string[]): boolean {
  if (first === undefined) return words.length === 0;
  if (first === "#") {
    return matchesWords(rest, words) ||
      words.some((_, at) => matchesWords(rest, words.slice(at + 1)));
  }
  return words.length > 0 && (first === "*" || first === words[0]) &&
    matchesWords(rest, words.slice(1));
}

/** A topic of a model. */
export interface NaiveTopic {
  readonly routes: readonly Route[];
  readonly fallback?: string | undefined;
}

/** The names other than topics that a message reaches from a topic, sorted. They may not exist. */
export function naiveWalk(
  topicOf: (name: string) => NaiveTopic | undefined,
  start: string,
  labels: RoutingLabels,
): string[] {
  const reached = new Set([start]);
  for (const name of reached) {
    const { routes = [], fallback } = topicOf(name) ?? {};
    const matched = naiveMatch(routes, labels);
    for (const target of matched) reached.add(target);
    if (matched.length === 0 && fallback !== undefined) reached.add(fallback);
  }
  return [...reached].filter((name) => topicOf(name) === undefined).sort();
}
