/**
 * The client connections of all nodes, which admins can close.
 *
 * @module
 */

import { useState } from "preact/hooks";
import type { Connection } from "../../http/common/connection_shapes.ts";
import { endpoint, fetchJson } from "../api/request.ts";
import { ConfirmButton } from "../components/buttons.tsx";
import { ErrorMessage, RelativeTime } from "../components/common.tsx";
import { SearchBox } from "../components/inputs.tsx";
import { type Column, VirtualTable } from "../components/virtual_table.tsx";
import { count } from "../format/numbers.ts";
import { useResource } from "../state/resource.ts";
import { hasPermission } from "../state/session.ts";

const COLUMNS: readonly Column<Connection>[] = [
  { name: "Client", cell: ({ clientName }) => <Untrusted text={clientName} /> },
  { name: "User", width: 120, cell: ({ user }) => <Untrusted text={user} /> },
  {
    name: "Address",
    isWide: true,
    width: 190,
    cell: ({ address }) => <Untrusted text={address} />,
  },
  {
    name: "Protocol",
    isWide: true,
    width: 140,
    cell: ({ protocol, isTls }) => isTls ? `${protocol}, TLS` : protocol,
  },
  {
    name: "Virtual host",
    isWide: true,
    width: 110,
    cell: ({ virtualHost }) => <Untrusted text={virtualHost} />,
  },
  { name: "Node", isNumber: true, isWide: true, width: 60, cell: ({ nodeId }) => nodeId },
  {
    name: "Connected",
    isWide: true,
    width: 110,
    cell: ({ connectedAt }) => <RelativeTime at={connectedAt} />,
  },
];

export function Connections() {
  const [text, setText] = useState("");

  const { value, error, reload } = useResource(
    endpoint("GET /v1/connections"),
    text === "" ? {} : { text },
    { everyMs: 5_000 },
  );
  const actions: Column<Connection> = {
    name: "Actions",
    width: 90,
    cell: (connection) => <CloseButton connection={connection} onClosed={reload} />,
  };
  return (
    <>
      <header class="title">
        <h1>Connections</h1>
      </header>
      <section aria-label="Connections">
        <div class="tools">
          <SearchBox
            label="Filter connections"
            placeholder="Filter by client, user or address"
            value={text}
            onSearch={setText}
          />
        </div>
        <ErrorMessage error={error} />
        {value?.missingNodes.map(({ nodeId, reason }) => (
          <p key={nodeId} class="error-text" role="alert">
            Node {nodeId} is missing: {reason}.
          </p>
        ))}
        {value?.next !== undefined && (
          <p class="hint">
            Showing the first {count(value.connections.length)}. Use the filter to find others.
          </p>
        )}
        {value?.connections.length === 0 && <p class="nothing">No matching connections.</p>}
        {value !== undefined && value.connections.length > 0 && (
          <VirtualTable
            label="Connections"
            items={value.connections}
            keyOf={({ id }) => id}
            columns={hasPermission("admin") ? [...COLUMNS, actions] : COLUMNS}
          />
        )}
      </section>
    </>
  );
}

/** Isolated, so that right-to-left text cannot reorder the text around it. */
function Untrusted({ text }: { text: string | undefined }) {
  return <bdi title={text}>{text || "–"}</bdi>;
}

function CloseButton({ connection, onClosed }: { connection: Connection; onClosed: () => void }) {
  const { id, protocol, address } = connection;
  const close = async () => {
    await fetchJson(endpoint("DELETE /v1/connections/{connection}", { connection: id }));
    onClosed();
    return `Closed the connection from ${address}.`;
  };
  const requeue = protocol === "amqp" ? "Its unacked messages are requeued. " : "";
  return (
    <ConfirmButton
      question={`Close the ${protocol} connection from ${address}?`}
      consequences={`${requeue}The client may reconnect. To keep it out, revoke its token.`}
      confirmLabel="Close connection"
      kind="small"
      title={`Close connection ${id}`}
      run={close}
    >
      Close
    </ConfirmButton>
  );
}
