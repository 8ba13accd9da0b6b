/**
 * Small shared components.
 *
 * @module
 */

import type { ComponentChildren } from "preact";
import type { Refusal } from "../api/ask.ts";
import { sentenceOf } from "../state/notices.ts";
import { ago, moment, until } from "../words/numbers.ts";

export type Mood = "good" | "busy" | "warn" | "bad" | "calm";

/** A status badge. The text carries the meaning, not just the color. */
export function Badge({ mood, children }: { mood: Mood; children: ComponentChildren }) {
  return <span class={`badge ${mood}`}>{children}</span>;
}

/** Badge colors by message state. Removed and unpublished messages have none. */
const STATES: Readonly<Record<string, Mood>> = {
  ready: "calm",
  leased: "busy",
  delayed: "warn",
  acked: "good",
};

export function StateBadge({ state }: { state: string }) {
  return <Badge mood={STATES[state] ?? "calm"}>{state}</Badge>;
}

/** An absolute time and its distance from now. */
export function When({ at, isAhead = false }: { at: string; isAhead?: boolean }) {
  return <time dateTime={at} title={moment(at)}>{isAhead ? until(at) : ago(at)}</time>;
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

/** The error that prevented loading. */
export function Trouble({ error }: { error: Refusal | undefined }) {
  return error === undefined ? null : <p class="trouble" role="alert">{sentenceOf(error)}</p>;
}

/** A table that scrolls horizontally on narrow screens, also with the arrow keys. */
export function WideTable({ label, children }: { label: string; children: ComponentChildren }) {
  return (
    <div class="sideways" role="group" aria-label={label} tabIndex={0}>
      <table>{children}</table>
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
