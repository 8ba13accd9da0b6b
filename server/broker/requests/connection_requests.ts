/**
 * Declares the requests about client connections, which
 * `server/broker/dispatch/connection_handler.ts` serves.
 *
 * @module
 */

import type { connectionRequests } from "../../../lib/wire/messages/connection_messages.ts";
import type { Declarations } from "./declaration.ts";

export const connectionDeclarations: Declarations<keyof typeof connectionRequests> = {
  // A user who monitors only some queues gets only its own connections.
  listConnections: { permission: ["cluster", "monitor"], servedBy: "node" },
  closeConnection: { permission: ["cluster", "admin"], isAudited: true, servedBy: "node" },
};
