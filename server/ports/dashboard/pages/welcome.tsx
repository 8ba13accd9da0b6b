/**
 * The empty state, shown while there are no queues.
 *
 * @module
 */

import { serverFlag } from "../state/nodes.ts";
import { hasPermission } from "../state/session.ts";
import { Card } from "../components/common.tsx";
import { NewQueue } from "./new_queue.tsx";
import { Publish } from "./publish.tsx";

export function Welcome() {
  const here = location.href.replace(/#.*/, "");
  return (
    <Card title="No queues yet">
      <p>
        A queue is created when you first publish to it. Publish a message here, or from a terminal:
      </p>
      <pre>{`flowmq pub greetings hello${serverFlag()}
curl ${here}v1/queues/greetings/messages -d hello`}</pre>
      <p class="choices">
        {hasPermission("manage") && <NewQueue />}
        {hasPermission("publish") && <Publish kind="main" />}
      </p>
    </Card>
  );
}
