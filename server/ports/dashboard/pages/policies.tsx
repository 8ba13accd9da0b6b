/**
 * The list of policies, which admins can edit.
 *
 * @module
 */

import type { Policy } from "../../http/common/policy_shapes.ts";
import { QUOTA_NAMES, type QuotaName } from "../../../../format/queue_info.ts";
import { parseSize, writeSize } from "../../../../lib/text/sizes.ts";
import { endpoint, fetchJson } from "../api/request.ts";
import { ConfirmButton, FormButton } from "../components/buttons.tsx";
import { actionsHeading, ErrorMessage, ListTable } from "../components/common.tsx";
import { Field } from "../components/inputs.tsx";
import { count } from "../format/numbers.ts";
import { useResource } from "../state/resource.ts";
import { queueLink } from "../state/route.ts";
import { hasPermission } from "../state/session.ts";

const QUOTA_LABELS: { readonly [Name in QuotaName]: string } = {
  memoryQuotaBytes: "Memory quota",
  maxMemoryBytes: "Max memory",
  diskQuotaBytes: "Disk quota",
  maxDiskBytes: "Max disk",
};

const TITLES = ["Policy", "Pattern", "Queues", "Defaults", "Limits", "Above a limit"];

export function Policies() {
  const { value, error, reload } = useResource(
    endpoint("GET /v1/policies"),
    {},
    { everyMs: 5_000 },
  );
  return (
    <>
      <header class="title">
        <h1>Policies</h1>
      </header>
      <section aria-label="Policies">
        {hasPermission("admin") && (
          <div class="tools">
            <PolicyForm onChange={reload} />
          </div>
        )}
        <ErrorMessage error={error} />
        {value?.policies.length === 0 && (
          <p class="nothing">
            No policies. A policy sets defaults and limits for the queues that match a name pattern.
          </p>
        )}
        {value !== undefined && value.policies.length > 0 && (
          <ListTable label="Policies" columns={[...TITLES, actionsHeading()]}>
            {value.policies.map((one) => <Row key={one.name} policy={one} onChange={reload} />)}
          </ListTable>
        )}
      </section>
    </>
  );
}

function Row({ policy, onChange }: { policy: Policy; onChange: () => void }) {
  const { name, pattern, local, queues, maxQueues, defaults, limits, exceeding } = policy;
  const remove = async () => {
    await fetchJson(endpoint("DELETE /v1/policies/{policy}", { policy: name }));
    onChange();
    return `Deleted policy ${name}.`;
  };
  return (
    <tr>
      <td>{name}</td>
      <td>
        <code>{pattern}</code>
        {local && " (local)"}
      </td>
      <td>{count(queues)}{maxQueues > 0 && ` of ${count(maxQueues)}`}</td>
      <td>{formatSettings(defaults)}</td>
      <td>
        {formatSettings(limits)}
        {QUOTA_NAMES.map((one) =>
          policy[one] !== undefined && (
            <div key={one}>{QUOTA_LABELS[one]}: {writeSize(policy[one])}</div>
          )
        )}
      </td>
      <td>{exceeding === 0 ? "0" : <Exceeding key={exceeding} policy={policy} />}</td>
      <td>
        {hasPermission("admin") && (
          <>
            <PolicyForm policy={policy} onChange={onChange} />{" "}
            <ConfirmButton
              question={`Delete policy ${name}?`}
              consequences="Queues keep the settings that it gave them. Its limits no longer apply."
              confirmLabel="Delete"
              kind="danger"
              run={remove}
            >
              Delete
            </ConfirmButton>
          </>
        )}
      </td>
    </tr>
  );
}

const EXCEEDING_SHOWN = 5;

function Exceeding({ policy: { name, exceeding } }: { policy: Policy }) {
  const { value } = useResource(endpoint("GET /v1/policies/{policy}", { policy: name }), {});
  const shown = value?.exceedingQueues?.slice(0, EXCEEDING_SHOWN) ?? [];
  return (
    <>
      {count(exceeding)}
      {shown.map((queue) => (
        <div key={queue}>
          <a class="name" href={queueLink(queue, "settings")}>{queue}</a>
        </div>
      ))}
    </>
  );
}

function PolicyForm({ policy, onChange }: { policy?: Policy; onChange: () => void }) {
  const save = async (field: (name: string) => string) => {
    const name = policy?.name ?? field("policy").trim();
    const json = {
      pattern: field("pattern").trim(),
      local: field("local") === "true",
      defaults: parseSettings(field("defaults")),
      limits: parseSettings(field("limits")),
      maxQueues: Number(field("maxQueues")),
      ...Object.fromEntries(
        QUOTA_NAMES.filter((one) => field(one).trim() !== "").map((
          one,
        ) => [one, parseSize(field(one))]),
      ),
    };
    if (policy === undefined) {
      const { policies } = await fetchJson(endpoint("GET /v1/policies"));
      const isTaken = policies.some((one) => one.name === name);
      if (isTaken) {
        throw new Error(`Policy ${name} already exists. Edit it, or choose another name.`);
      }
    }
    await fetchJson(endpoint("PUT /v1/policies/{policy}", { policy: name }), { json });
    onChange();
    return `Saved policy ${name}. Existing queues keep their settings.`;
  };
  return (
    <FormButton label={policy ? "Edit" : "New policy"} submitLabel="Save policy" run={save}>
      <Field
        label="Name"
        name="policy"
        required
        readOnly={!!policy}
        defaultValue={policy?.name ?? ""}
      />
      <Field
        label="Pattern"
        name="pattern"
        required
        placeholder="shop.*"
        defaultValue={policy?.pattern ?? ""}
      />
      <label>
        Virtual hosts
        <select name="local">
          <option value="false">All: * also matches /</option>
          <option value="true" selected={policy?.local === true}>One: * does not match /</option>
        </select>
      </label>
      <Field
        label="Defaults"
        name="defaults"
        placeholder="maxMessages=10000, leaseMs=60000"
        defaultValue={formatSettings(policy?.defaults)}
      />
      <Field
        label="Limits"
        name="limits"
        placeholder="maxMessages=1000000, partitions=4"
        defaultValue={formatSettings(policy?.limits)}
      />
      <Field
        label="Maximum number of queues (0 for no limit)"
        name="maxQueues"
        type="number"
        min="0"
        defaultValue={String(policy?.maxQueues ?? 0)}
      />
      {QUOTA_NAMES.map((name) => (
        <Field
          key={name}
          label={QUOTA_LABELS[name]}
          name={name}
          placeholder="Optional, such as 64MiB"
          defaultValue={policy?.[name] === undefined ? "" : writeSize(policy[name])}
        />
      ))}
    </FormButton>
  );
}

function formatSettings(settings: Policy["defaults"] = {}): string {
  return Object.entries(settings).map(([name, value]) => `${name}=${value}`).join(", ");
}

/** Parses `name=value` pairs. The node validates the names and values. */
function parseSettings(text: string): Policy["limits"] {
  return Object.fromEntries(
    text.split(",").filter((pair) => pair.trim() !== "").map((pair) => {
      const [name, value = ""] = pair.split(/=(.*)/s).map((part) => part.trim());
      if (value === "true" || value === "false") return [name, value === "true"];
      return [name, value === "" || Number.isNaN(Number(value)) ? value : Number(value)];
    }),
  );
}
