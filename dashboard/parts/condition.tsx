/**
 * How a queue stands, in a line of a list.
 *
 * @module
 */

import { path } from "../api/ask.ts";
import type { Explanation } from "../api/json_forms.ts";
import { useAnswer } from "../state/answers.ts";
import type { LiveQueue } from "../state/live.ts";
import { resume } from "../state/orders.ts";
import { may } from "../state/session.ts";
import { type Condition as QueueCondition, conditionOf } from "../state/condition.ts";
import { Action } from "./buttons.tsx";
import { Badge, type Mood } from "./marks.tsx";
import { Sentence } from "./sentence.tsx";
import { HowToConsume } from "./why.tsx";

const WORDS: { readonly [S in QueueCondition]: readonly [mood: Mood, word: string] } = {
  paused: ["warn", "paused"],
  noConsumer: ["bad", "nobody consumes"],
  stuck: ["warn", "stands still"],
  moving: ["good", "moving"],
  atWork: ["busy", "at work"],
  delayed: ["calm", "waits for its time"],
  kept: ["calm", "dead letters"],
  empty: ["calm", "empty"],
};

/** Why a queue stands still gets old by itself, in milliseconds. */
const OLD_MS = 15_000;

interface ConditionProps {
  readonly queue: LiveQueue;
  readonly nowMs: number;
}

/** In a word. */
export function ConditionBadge({ queue, nowMs }: ConditionProps) {
  const [mood, word] = WORDS[conditionOf(queue, nowMs)];
  return <Badge mood={mood}>{word}</Badge>;
}

/** In a line, with the button that helps. */
export function Condition({ queue, nowMs }: ConditionProps) {
  const condition = conditionOf(queue, nowMs);
  return (
    <span class="condition">
      <ConditionBadge queue={queue} nowMs={nowMs} />
      {condition === "stuck" && <Reason queue={queue.name} />}
      {condition === "noConsumer" && <HowToConsume queue={queue.name} />}
      {condition === "paused" && may("manage", queue.name) && (
        <Action
          kind="small"
          run={() => resume(queue.name)}
        >
          Resume
        </Action>
      )}
    </span>
  );
}

/** Only the cluster knows: it is asked for queues in sight. */
function Reason({ queue }: { queue: string }) {
  const { value } = useAnswer<{ explanations: readonly Explanation[] }>(
    `GET ${path`/queues/${queue}/explanation`}`,
    {},
    { everyMs: OLD_MS },
  );
  const sentence = value?.explanations[0]?.sentence ?? "";
  return (
    <span class="reason" title={sentence}>
      <Sentence text={sentence.replace(/^\S+ is (ready, and )?/, "")} />
    </span>
  );
}
