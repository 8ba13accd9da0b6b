/**
 * The searchable list of all topics.
 *
 * @module
 */

import { useState } from "preact/hooks";
import type { Topic } from "../../http/common/topic_shapes.ts";
import { endpoint, fetchJson } from "../api/request.ts";
import { FormButton } from "../components/buttons.tsx";
import { ErrorMessage } from "../components/common.tsx";
import { Field } from "../components/inputs.tsx";
import { type Column, VirtualTable } from "../components/virtual_table.tsx";
import { compactCount, count } from "../format/numbers.ts";
import { useResource } from "../state/resource.ts";
import { goTo, topicLink } from "../state/route.ts";
import { hasPermission } from "../state/session.ts";

export const AMQP_NOTE = "The counts omit AMQP messages, which nodes route directly to the queues.";

const COLUMNS: readonly Column<Topic>[] = [
  { name: "Topic", cell: ({ name }) => <a class="name" href={topicLink(name)}>{name}</a> },
  { name: "Subscriptions", isNumber: true, width: 120, cell: (one) => count(one.subscriptions) },
  { name: "Published", isNumber: true, width: 100, cell: (one) => compactCount(one.published) },
  {
    name: "Unmatched",
    title: "Messages that were dropped because no subscription matched",
    isNumber: true,
    isWide: true,
    width: 110,
    cell: (one) => compactCount(one.unmatched),
  },
  {
    name: "Pending copies",
    title: "Copies that wait in the topic, because their queues are full or slow",
    isNumber: true,
    isWide: true,
    width: 130,
    cell: (one) => compactCount(one.pendingCopies),
  },
];

export function Topics() {
  const [search, setSearch] = useState("");
  const { value, error } = useResource(endpoint("GET /v1/topics"), {}, { everyMs: 5_000 });
  const wanted = search.trim().toLowerCase();
  const topics = value?.topics.filter(({ name }) => name.toLowerCase().includes(wanted)) ?? [];
  return (
    <>
      <header class="title">
        <h1>Topics</h1>
      </header>
      <section aria-label="Topics">
        <div class="tools">
          <input
            type="search"
            placeholder="Search topics"
            aria-label="Search topics"
            value={search}
            onInput={(event) => setSearch(event.currentTarget.value)}
          />
          {hasPermission("manage") && <NewTopic />}
        </div>
        <ErrorMessage error={error} />
        {topics.length > 0 && (
          <VirtualTable
            label="Topics"
            items={topics}
            keyOf={(one) => one.name}
            columns={COLUMNS}
          />
        )}
        {topics.length > 0 && <p class="hint">{AMQP_NOTE}</p>}
        {value !== undefined && topics.length === 0 && (
          <p class="nothing">
            {wanted === ""
              ? "No topics. A topic copies each message to the queues that subscribe to it."
              : "No matching topics."}
          </p>
        )}
      </section>
    </>
  );
}

function NewTopic() {
  const create = async (field: (name: string) => string) => {
    const name = field("topic").trim();
    await fetchJson(endpoint("POST /v1/topics"), { json: { name } });
    goTo(topicLink(name));
  };
  return (
    <FormButton label="New topic" submitLabel="Create topic" run={create}>
      <Field label="Name" name="topic" required />
    </FormButton>
  );
}
