/**
 * Detaches a consumer that has failed in the client, but may still exist in the cluster.
 *
 * @module
 */

import type { Session, SessionMember } from "../cluster/session.ts";
import { asFlowMQError, needsAttach } from "../common/errors.ts";

/** Retries in the background, until the cluster responds or the session ends. */
export function detachOrphan(session: Session, consumerId: number, partitionId: number): void {
  const remove = (): void => session.remove(member);
  const member: SessionMember = {
    attaching() {},
    down() {},
    ready() {
      const connection = session.connection!;
      const { id: sessionId, shard } = session;
      connection.request({ kind: "detachConsumer", sessionId, consumerId, partitionId }, shard)
        .then(remove, (thrown) => {
          const error = asFlowMQError(thrown);
          if (needsAttach(error)) session.reattach(connection, error);
          else remove();
        });
    },
    sessionExpired: remove,
    denied: remove,
    clusterReplaced: remove,
  };
  session.add(member);
}
