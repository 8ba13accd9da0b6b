/**
 * The filters and the order of a job list, which are part of the URL, and the search by job id.
 *
 * @module
 */

import { parsePastTime } from "../../../../lib/text/times.ts";
import { FormButton } from "../components/buttons.tsx";
import { Field } from "../components/inputs.tsx";
import { goTo, isJobId, linkWith, messageLink, parameters } from "../state/route.ts";

/** The labels of the filters, by their name in the URL and in the API. */
const FILTERS = { key: "Key", "job-id": "Custom id", batch: "Batch id", from: "From", to: "To" };

function isTime(name: string): boolean {
  return name === "from" || name === "to";
}

/** The filters that the URL sets. */
export function activeFilters(): [name: string, label: string][] {
  return Object.entries(FILTERS).filter(([name]) => parameters.value[name]);
}

/**
 * The value of a filter in the form. The URL may have any time that the API accepts, such as `1h`.
 */
function fieldValue(name: string): string {
  const value = parameters.value[name] ?? "";
  if (value === "" || !isTime(name)) return value;
  try {
    return new Date(parsePastTime(value, Date.now())).toLocaleString("sv");
  } catch {
    // The list shows the node's error for this value.
    return value;
  }
}

export function JobFilters() {
  const { order } = parameters.value;
  const apply = (field: (name: string) => string) => {
    const values = Object.keys(FILTERS).map((name) => {
      const value = field(name);
      return [name, value !== "" && isTime(name) ? new Date(value).toISOString() : value];
    });
    return Promise.resolve(goTo(linkWith({ ...Object.fromEntries(values), order })));
  };
  const reorder = (event: Event & { currentTarget: HTMLSelectElement }) =>
    goTo(linkWith({ ...parameters.value, cursor: "", order: event.currentTarget.value }));
  return (
    <>
      <FormButton label="Filter" submitLabel="Apply filters" run={apply}>
        <div class="fields">
          {Object.entries(FILTERS).map(([name, label]) => (
            <Field
              key={name}
              label={label}
              isFull={name === "key"}
              name={name}
              defaultValue={fieldValue(name)}
              {...isTime(name) ? { type: "datetime-local", step: 1 } : { autocapitalize: "off" }}
            />
          ))}
        </div>
      </FormButton>
      <select aria-label="Order" value={order ?? ""} onChange={reorder}>
        <option value="">Newest first</option>
        <option value="oldest">Oldest first</option>
      </select>
      {activeFilters().map(([name, label]) => (
        <span key={name} class="sentence">
          {label}: <code>{fieldValue(name)}</code>
        </span>
      ))}
      {activeFilters().length > 0 && <a href={linkWith({ order })}>Clear filters</a>}
    </>
  );
}

/** Opens a job by its id, whatever its state. */
export function FindJob({ queue }: { queue: string }) {
  const open = (event: SubmitEvent): void => {
    event.preventDefault();
    const id = String(new FormData(event.currentTarget as HTMLFormElement).get("job")).trim();
    goTo(messageLink(isJobId(id) ? id : `${queue}/${id.includes("/") ? id : `jobs/${id}`}`));
  };
  return (
    <form class="tools find-job" onSubmit={open}>
      <input
        name="job"
        required
        pattern="\s*((.+/)?\d{1,15}/\d{1,15}|(.+/jobs/)?[^\/]+)\s*"
        title={`A job id, such as ${queue}/0/17 or 0/17, or a custom id`}
        placeholder="Job id"
        aria-label="Job id"
        autocomplete="off"
        autocapitalize="off"
      />
      <button type="submit">Find job</button>
    </form>
  );
}
