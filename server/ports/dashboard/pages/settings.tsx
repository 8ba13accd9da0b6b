/**
 * The settings of a queue, each with a description and editable in place.
 *
 * @module
 */

import { useState } from "preact/hooks";
import { ApiError, endpoint } from "../api/request.ts";
import type { QueueSettings } from "../../../../format/settings.ts";
import { ActionButton } from "../components/buttons.tsx";
import { Dialog } from "../components/dialog.tsx";
import { Card, ErrorMessage } from "../components/common.tsx";
import { useResource } from "../state/resource.ts";
import { change } from "../state/queue_actions.ts";
import { hasPermission } from "../state/session.ts";
import {
  choicesOf,
  defaultOf,
  formatSetting,
  GROUPS,
  helpOf,
  kindOf,
  parseSetting,
  type SettingName,
  SETTINGS,
} from "../format/settings.ts";
import type { QueueProps } from "./queue.tsx";

const NAMES = Object.keys(SETTINGS) as SettingName[];

/** Unsaved edits. */
type Draft = { readonly [N in SettingName]?: string };

export function Settings({ queue }: QueueProps) {
  const { name } = queue;
  const { value, error, reload } = useResource(endpoint("GET /v1/queues/{queue}", { queue: name }));
  const [draft, setDraft] = useState<Draft>({});
  const [loss, setLoss] = useState<string>();
  if (value === undefined) return <ErrorMessage error={error} />;
  const { settings } = value;
  const { changes, problems } = readDraft(draft, settings);
  const changed = Object.keys(changes) as SettingName[];
  const hasProblems = Object.keys(problems).length > 0;
  const save = async (acceptLoss: boolean) => {
    const done = await change(name, { ...changes, ...acceptLoss && { acceptLoss } })
      .catch((error) => {
        if (!(error instanceof ApiError && error.code === "dataLoss")) throw error;
        // The rest of the message is advice for programs.
        setLoss(error.message.slice(0, error.message.lastIndexOf(" Keep ")));
      });
    if (done === undefined) return;
    setLoss(undefined);
    await reload();
    setDraft({});
    return done;
  };
  const label = `Save ${changed.map((one) => SETTINGS[one].name.toLowerCase()).join(", ")}`;
  return (
    <div class="settings">
      {Object.entries(GROUPS).map(([group, title]) => (
        <Card title={title} key={group}>
          {NAMES.filter((one) => SETTINGS[one].group === group).map((one) => (
            <Setting
              key={one}
              name={one}
              text={draft[one] ?? formatSetting(one, settings[one])}
              defaultText={formatSetting(one, defaultOf(one))}
              problem={problems[one]}
              isFixed={!hasPermission("manage", name)}
              onChange={(text) => setDraft({ ...draft, [one]: text })}
            />
          ))}
        </Card>
      ))}
      {(changed.length > 0 || hasProblems) && (
        <p class="save">
          <button type="button" onClick={() => setDraft({})}>Undo</button>
          {!hasProblems && <ActionButton kind="main" run={() => save(false)}>{label}</ActionButton>}
        </p>
      )}
      {loss !== undefined && (
        <Dialog title="Save these settings?" onClose={() => setLoss(undefined)}>
          <div class="loses">
            <p>{loss}</p>
          </div>
          <p class="choices">
            <button type="button" onClick={() => setLoss(undefined)}>Cancel</button>
            <ActionButton kind="risky" run={() => save(true)}>Save settings</ActionButton>
          </p>
        </Dialog>
      )}
    </div>
  );
}

function readDraft(draft: Draft, settings: QueueSettings) {
  const changes: Record<string, unknown> = {};
  const problems: { [N in SettingName]?: string } = {};
  for (const [name, text] of Object.entries(draft) as [SettingName, string][]) {
    try {
      const value = parseSetting(name, text);
      if (formatSetting(name, value) !== formatSetting(name, settings[name])) changes[name] = value;
    } catch (error) {
      problems[name] = (error as Error).message;
    }
  }
  return { changes: changes as Partial<QueueSettings>, problems };
}

interface SettingProps {
  readonly name: SettingName;
  readonly text: string;
  readonly defaultText: string;
  readonly problem: string | undefined;
  readonly isFixed: boolean;
  readonly onChange: (text: string) => void;
}

function Setting(
  { name, text, defaultText: usual, problem, isFixed: isReadOnly, onChange }: SettingProps,
) {
  const kind = kindOf(name);
  const common = {
    id: `setting-${name}`,
    disabled: isReadOnly,
    "aria-describedby": `help-${name}`,
    "aria-invalid": problem !== undefined,
  };
  return (
    <div class={`setting ${text === usual ? "" : "unusual"}`}>
      <label for={common.id}>{SETTINGS[name].name}</label>
      {kind === "switch"
        ? (
          <input
            {...common}
            type="checkbox"
            checked={text === "true"}
            onChange={(event) => onChange(String(event.currentTarget.checked))}
          />
        )
        : kind === "choice"
        ? (
          <select
            {...common}
            value={text}
            onChange={(event) => onChange(event.currentTarget.value)}
          >
            {choicesOf(name).map((choice) => <option key={choice}>{choice}</option>)}
          </select>
        )
        : (
          <input
            {...common}
            value={text}
            autocomplete="off"
            onInput={(event) => onChange(event.currentTarget.value)}
          />
        )}
      <small id={`help-${name}`}>
        {problem !== undefined && <strong role="alert">{problem}.</strong>}
        {helpOf(name)}
        {text !== usual && usual !== "" && <>{" "}Default: {usual}.</>}
      </small>
    </div>
  );
}
