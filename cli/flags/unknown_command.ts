/**
 * Suggests a replacement for an unknown command, whether it is a typo or a command of another tool.
 *
 * Users may try `rabbitmqctl list_queues`, `nats stream add`, `redis-cli ping` or `kafka-topics`.
 * These are not accepted, but the error names the equivalent FlowMQ command.
 *
 * @module
 */

import { closestWord } from "../../lib/text/edit_distance.ts";
import type { Command } from "./command.ts";

/** The nouns of our commands, with their synonyms in other tools. */
const nouns: Readonly<Record<string, RegExp>> = {
  queue: /^(queue|stream)s?$/,
  topic: /^(topic|exchange)s?$/,
  msg: /^(msg|message|job)s?$/,
  schedule: /^(schedule|cron)s?$/,
  dlq: /^(dlq|dead|dead-?letters?)$/,
  cluster: /^(cluster|node)s?$/,
  user: /^users?$/,
  token: /^tokens?$/,
};

/** The verbs of our commands, with their synonyms in other tools. */
const verbs: Readonly<Record<string, RegExp>> = {
  add: /^(add|create|new|make|declare|define)$/,
  rm: /^(rm|remove|delete|del|drop|destroy|obliterate)$/,
  ls: /^(ls|list)$/,
  info: /^(info|show|describe|get|stats?|status|count|depth|size|llen|len|exists)$/,
  purge: /^(purge|clear|empty|flush|flushall|clean|drain|truncate)$/,
  edit: /^(edit|set|update|change|alter)$/,
  redrive: /^(redrive|retry|requeue)$/,
};

const didYouMean = (command: string): string => `did you mean flowmq ${command}?`;

/**
 * Hints for phrases that are not a plain noun and verb. They are matched after synonyms are
 * replaced with our nouns and verbs.
 */
const phrases: readonly (readonly [words: RegExp, say: string])[] = [
  [/^((cluster|server|queue) )?(ping|health|alive|rtt)/, didYouMean("cluster status")],
  [/^(server check|check running)/, didYouMean("cluster status")],
  [/^((queue|msg) )?([lr]?push|xadd|enqueue|publish|pub|put|send|produce)\b/, didYouMean("pub")],
  [/^(msg add|console producer|import)/, didYouMean("pub")],
  [/^((queue|msg) )?([lrb]*pop|xread|dequeue|receive|consume|sub|tail)\b/, didYouMean("sub")],
  [/^(console consumer|consumer next)/, didYouMean("sub")],
  [
    /^(ls (consumer|connection|channel)|consumers? (ls|info)|queue consumers)/,
    didYouMean("queue info"),
  ],
  [/^topic (publish|pub|put|send|produce)\b/, didYouMean("pub topic:NAME")],
  [/^ls (binding|subscription)/, didYouMean("topic info")],
  [/^ls permissions/, didYouMean("user ls")],
  [/^edit permissions/, didYouMean("user edit")],
  [/^(edit password|user passw)/, didYouMean("token add")],
  [/^((queue|msg) )?work(ers?)?\b/, didYouMean("sub QUEUE --exec COMMAND")],
  [/^msg redrive/, didYouMean("queue dlq redrive")],
  [
    /^(dashboard|ui|web|console)$/,
    "a node serves the dashboard on its HTTP port, by default http://127.0.0.1:7401/. For the " +
    "terminal, use flowmq top",
  ],
  [/^(queue )?rename/, "queues cannot be renamed: create a new one with flowmq queue add"],
  [/^((cluster|server) )?(stop|shutdown|kill)\b/, "stop a node with Ctrl-C or SIGTERM"],
];

/**
 * Returns the error message for an unknown command, with a suggestion if there is one.
 *
 * @param group The leading words that name a command group, such as `queue`.
 */
export function describeUnknownCommand(
  words: readonly string[],
  commands: readonly Command[],
  group = "",
): string {
  const length = group === "" ? 1 : group.split(" ").length + 1;
  const typed = words.slice(0, length).join(" ");
  const visible = commands.filter((command) => command.hidden !== true);
  const suggestion = foreignCommandHint(words, length, visible) ?? typoHint(typed, group, visible);
  const help = group === "" ? "flowmq help --all lists them all" : `see flowmq ${group} --help`;
  return `unknown command ${JSON.stringify(typed)}; ${suggestion ?? help}`;
}

/** Returns a hint for another tool's command. At least `length` words must be recognized. */
function foreignCommandHint(
  words: readonly string[],
  length: number,
  commands: readonly Command[],
): string | undefined {
  const end = words.findIndex((word) => word.startsWith("-"));
  const parts = words.slice(0, end < 0 ? undefined : end).join(" ").toLowerCase().split(/[ _-]/);
  const same = commands.find(({ synonyms }) => synonyms?.includes(parts.join(" ")));
  if (same !== undefined) return didYouMean(same.name);
  const normalized = parts.slice(0, 3).map((part) =>
    keyOf(nouns, part) ?? keyOf(verbs, part) ?? part
  );
  const isNoun = (word: string | undefined) => word !== undefined && word in nouns;
  // Swap verb-first forms, such as `delete queue` and `list_users`.
  if (!isNoun(normalized[0]) && isNoun(normalized[1])) {
    normalized.unshift(...normalized.splice(1, 1));
  }
  if (normalized.length === 1 && isNoun(normalized[0]) && parts[0]!.endsWith("s")) {
    normalized.push("ls");
  }
  const phrase = normalized.join(" ");
  const hint = phrases.find(([pattern]) => pattern.test(phrase))?.[1];
  if (hint !== undefined) return hint;
  const name = (isNoun(normalized[0]) ? undefined : findCommandName(parts, length, commands)) ??
    findCommandName(normalized, length, commands);
  return name && didYouMean(name);
}

function keyOf(table: Readonly<Record<string, RegExp>>, word: string): string | undefined {
  return Object.keys(table).find((key) => table[key]!.test(word));
}

/**
 * Returns the command or group named by the longest prefix of `words` that has at least `length`
 * words.
 */
function findCommandName(
  words: readonly string[],
  length: number,
  commands: readonly Command[],
): string | undefined {
  for (let count = words.length; count >= length; count--) {
    const phrase = words.slice(0, count).join(" ");
    // Also try the `queue` prefix, so that `purge`, `schedule` and `dlq` find their commands.
    const names = [phrase, `queue ${phrase}`];
    const command = commands.find(({ name, synonyms = [] }) =>
      names.includes(name) || synonyms.includes(phrase)
    );
    if (command !== undefined) return command.name;
    const group = names.find((one) => commands.some(({ name }) => name.startsWith(`${one} `)));
    if (group !== undefined) return count === words.length ? group : undefined;
  }
  return undefined;
}

/** Returns a hint for a typo in a command name. */
function typoHint(typed: string, group: string, commands: readonly Command[]): string | undefined {
  const start = group === "" ? "" : `${group} `;
  // Outside a group, the candidates include the first word of every command.
  const words = new Map(
    start === "" ? commands.map(({ name }) => [firstWord(name), firstWord(name)]) : [],
  );
  for (const { name, synonyms = [] } of commands) {
    for (const one of [...(start === "" ? [] : [name]), ...synonyms]) {
      if (one.startsWith(start)) words.set(one.slice(start.length), name);
    }
  }
  const close = closestWord(typed.slice(start.length), words.keys());
  return close && didYouMean(words.get(close)!);
}

function firstWord(text: string): string {
  return text.split(" ")[0]!;
}
