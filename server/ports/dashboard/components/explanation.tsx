/**
 * The cluster's explanation of why messages are waiting, with a button for the suggested fix.
 *
 * @module
 */

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { shellWord } from "../../../../lib/text/shell.ts";
import type { Explanation } from "../../http/common/shapes.ts";
import { serverFlag } from "../state/nodes.ts";
import { resume } from "../state/queue_actions.ts";
import { link, queueLink } from "../state/route.ts";
import { hasPermission } from "../state/session.ts";
import { ActionButton } from "./buttons.tsx";
import { Dialog } from "./dialog.tsx";
import { Sentence } from "./sentence.tsx";

/** The suggested fix for each reason; none if waiting is enough. */
const SUGGESTED_FIXES: {
  readonly [Reason in Explanation["reason"]]?: (queue: string) => ComponentChildren;
} = {
  paused: (queue) =>
    hasPermission("manage", queue) && (
      <ActionButton kind="small" run={() => resume(queue)}>Resume</ActionButton>
    ),
  noConsumer: (queue) => <HowToConsume queue={queue} />,
  consumersAway: seeConsumers,
  noCredit: seeConsumers,
  leased: seeConsumers,
  keyLeased: seeConsumers,
  keyRate: changeSettings,
  queueRate: changeSettings,
  queueConcurrency: changeSettings,
  corrupt: seeNodes,
  quarantined: seeNodes,
  noQuorum: seeNodes,
  noLeader: seeNodes,
  heldBack: seeConsumers,
  memoryFull: seeNodes,
  diskFull: seeNodes,
  queueFull: changeSettings,
};

function seeConsumers(queue: string) {
  return <a class="button small" href={queueLink(queue, "consumers")}>View consumers</a>;
}

function changeSettings(queue: string) {
  return hasPermission("manage", queue) &&
    <a class="button small" href={queueLink(queue, "settings")}>Change the limit</a>;
}

function seeNodes() {
  return <a class="button small" href={link("cluster")}>View nodes</a>;
}

export function ExplanationLine(
  { explanation, queue }: { explanation: Explanation; queue: string },
) {
  return (
    <p class="why">
      <Sentence text={explanation.sentence} queue={queue} />
      {SUGGESTED_FIXES[explanation.reason]?.(queue)}
    </p>
  );
}

/** Shows how to start a consumer against this node. */
export function HowToConsume({ queue }: { queue: string }) {
  const [isOpen, setOpen] = useState(false);
  const module = new URL("client.js", location.href.replace(/#.*/, ""));
  return (
    <>
      <button type="button" class="small" onClick={() => setOpen(true)}>How to consume</button>
      {isOpen && (
        <Dialog title={`Consume from ${queue}`} onClose={() => setOpen(false)}>
          <p>From a terminal:</p>
          <pre>{subCommand(queue)}</pre>
          <p>From code:</p>
          <pre>{`import { connect } from "${module}";

const client = await connect();
for await (const message of client.queue(${JSON.stringify(queue)}).consume()) {
  console.log(message.text());
  await message.ack();
}`}</pre>
          <p class="choices">
            <button type="button" onClick={() => setOpen(false)}>Close</button>
          </p>
        </Dialog>
      )}
    </>
  );
}

/** After `--`, a name that begins with a dash is not taken for a flag. */
function subCommand(queue: string): string {
  return queue.startsWith("-")
    ? `flowmq sub${serverFlag()} -- ${shellWord(queue)}`
    : `flowmq sub ${shellWord(queue)}${serverFlag()}`;
}
