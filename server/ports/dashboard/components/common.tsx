/**
 * Small shared components.
 *
 * @module
 */

import type { ComponentChildren } from "preact";
import type { ApiError } from "../api/request.ts";
import { formatError } from "../state/notices.ts";
import { escapeControls } from "../format/bodies.ts";
import { ago, formatTime, until } from "../format/numbers.ts";

export type Tone = "good" | "busy" | "warn" | "bad" | "calm";

/** A status badge. The text carries the meaning, not just the color. */
export function Badge({ mood, children }: { mood: Tone; children: ComponentChildren }) {
  return <span class={`badge ${mood}`}>{children}</span>;
}

/** Badge colors by the state of a message, job or batch. Other states are gray. */
const STATES: Readonly<Record<string, Tone>> = {
  ready: "calm",
  leased: "busy",
  delayed: "warn",
  retrying: "warn",
  acked: "good",
  running: "busy",
  open: "busy",
  sealed: "busy",
  completed: "good",
  failed: "bad",
  expired: "bad",
  dropped: "bad",
};

export function StateBadge({ state }: { state: string }) {
  return <Badge mood={STATES[state] ?? "calm"}>{state}</Badge>;
}

/** An absolute time and its distance from now. */
export function RelativeTime({ at, isAhead = false }: { at: string; isAhead?: boolean }) {
  return <time dateTime={at} title={formatTime(at)}>{isAhead ? until(at) : ago(at)}</time>;
}

/** A labeled number. */
export function Figure(
  { name, kind, children }: { name: string; kind?: string; children: ComponentChildren },
) {
  return (
    <div class={`figure ${kind ?? ""}`}>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  );
}

export type Fact = readonly [name: ComponentChildren, value: ComponentChildren];

/** A list of labeled values. Empty values are omitted. */
export function Facts({ facts }: { facts: readonly Fact[] }) {
  return (
    <dl class="facts">
      {facts.map(([name, value], i) =>
        value && (
          <div key={i}>
            <dt>{name}</dt>
            <dd>{typeof value === "string" ? escapeControls(value) : value}</dd>
          </div>
        )
      )}
    </dl>
  );
}

/** The error that prevented loading. */
export function ErrorMessage({ error }: { error: ApiError | undefined }) {
  return error === undefined ? null : <p class="error-text" role="alert">{formatError(error)}</p>;
}

/** A column heading: its text, or its content and CSS class. */
type Heading = string | { readonly title: ComponentChildren; readonly class?: string };

/** The heading of a column of buttons, which only screen readers announce. */
export function actionsHeading(): Heading {
  return { title: <span class="unseen">Actions</span> };
}

/** The headings of columns that contain numbers. */
export function numeric(...titles: string[]): Heading[] {
  return titles.map((title) => ({ title, class: "number" }));
}

/** A table that scrolls sideways on narrow screens, also by keyboard. Its children are the rows. */
export function ListTable(
  { label, columns, children }: { label: string; columns: Heading[]; children: ComponentChildren },
) {
  const headings = columns.map((one): Exclude<Heading, string> =>
    typeof one === "string" ? { title: one } : one
  );
  return (
    <div class="sideways" role="group" aria-label={label} tabIndex={0}>
      <table>
        <thead>
          <tr>
            {headings.map((one, at) => <th scope="col" class={one.class} key={at}>{one.title}</th>)}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}

/** A page section with a heading. */
export function Card(
  { title, side, id, children }: {
    title: string;
    side?: ComponentChildren;
    id?: string;
    children: ComponentChildren;
  },
) {
  return (
    <section class="card" id={id} aria-label={title}>
      <header>
        <h2>{title}</h2>
        {side}
      </header>
      {children}
    </section>
  );
}
