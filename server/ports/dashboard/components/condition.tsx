/**
 * The status of a queue in a list row.
 *
 * @module
 */

import type { QueueCondition } from "../../../../lib/health/queue_health.ts";
import { endpoint } from "../api/request.ts";
import type { LiveQueueStats } from "../../http/common/shapes.ts";
import { useResource } from "../state/resource.ts";
import { deadLetterCountOf } from "../state/dead_letter_counts.ts";
import { live } from "../state/live.ts";
import { resume } from "../state/queue_actions.ts";
import { hasPermission } from "../state/session.ts";
import { ActionButton } from "./buttons.tsx";
import { Badge, type Tone } from "./common.tsx";
import { Sentence } from "./sentence.tsx";
import { HowToConsume } from "./explanation.tsx";

const CONDITION_LABELS: { readonly [S in QueueCondition]: readonly [mood: Tone, word: string] } = {
  halted: ["bad", "shard halted"],
  quarantined: ["bad", "quarantined"],
  paused: ["warn", "paused"],
  noConsumer: ["bad", "no consumers"],
  stalled: ["warn", "stalled"],
  failing: ["warn", "failing"],
  active: ["good", "active"],
  throttled: ["busy", "rate limited"],
  busy: ["busy", "busy"],
  delayed: ["calm", "delayed"],
  deadLetters: ["calm", "dead letters"],
  empty: ["calm", "empty"],
};

/** How often the reason for a stall is refreshed, in milliseconds. */
const REFRESH_MS = 15_000;

/** The status as a badge. */
export function ConditionBadge({ queue }: { queue: LiveQueueStats }) {
  if (queue.condition === "empty" && deadLetterCountOf(queue, live.value!.queues) > 0) {
    return <Badge mood="warn">has dead letters</Badge>;
  }
  const [mood, word] = CONDITION_LABELS[queue.condition];
  return (
    <>
      {queue.isFull && (
        <>
          <Badge mood="bad">full</Badge>
          {" "}
        </>
      )}
      <Badge mood={mood}>{word}</Badge>
    </>
  );
}

/** The status as one line, with a button for the suggested fix. */
export function Condition({ queue }: { queue: LiveQueueStats }) {
  const { condition } = queue;
  return (
    <span class="condition">
      <ConditionBadge queue={queue} />
      {condition === "stalled" && <Reason queue={queue.name} />}
      {condition === "noConsumer" && <HowToConsume queue={queue.name} />}
      {condition === "paused" && hasPermission("manage", queue.name) && (
        <ActionButton
          kind="small"
          run={() => resume(queue.name)}
        >
          Resume
        </ActionButton>
      )}
    </span>
  );
}

/** Shows why a queue is stalled. Only rows that are rendered fetch the reason from the cluster. */
function Reason({ queue }: { queue: string }) {
  const { value } = useResource(
    endpoint("GET /v1/queues/{queue}/explanation", { queue }),
    {},
    { everyMs: REFRESH_MS },
  );
  const sentence = value?.explanations[0]?.sentence ?? "";
  return (
    <span class="reason" title={sentence}>
      <Sentence text={sentence.replace(/^.*? is ready(?:, but| and) /, "")} />
    </span>
  );
}
