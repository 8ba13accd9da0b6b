/**
 * The form that creates a queue.
 *
 * @module
 */

import { endpoint, fetchJson } from "../api/request.ts";
import { FormButton } from "../components/buttons.tsx";
import { Field } from "../components/inputs.tsx";
import { goTo, queueLink } from "../state/route.ts";

export function NewQueue() {
  const create = async (field: (name: string) => string) => {
    const name = field("queue").trim();
    await fetchJson(endpoint("POST /v1/queues"), { json: { name } });
    goTo(queueLink(name, "settings"));
  };
  return (
    <FormButton label="New queue" submitLabel="Create queue" run={create}>
      <Field label="Name" name="queue" required>
        The queue starts with the default settings. You can change them next.
      </Field>
    </FormButton>
  );
}
