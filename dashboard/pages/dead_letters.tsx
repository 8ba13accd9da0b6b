/**
 * The dead letters of a queue by the reason why they died, and the way back.
 *
 * @module
 */

import { useState } from "preact/hooks";
import { ask, path } from "../api/ask.ts";
import type { DeadLetter } from "../api/json_forms.ts";
import { Action, Risk } from "../parts/buttons.tsx";
import { Trouble, When } from "../parts/marks.tsx";
import { type Column, VirtualTable } from "../parts/virtual_table.tsx";
import { useAnswer } from "../state/answers.ts";
import { live } from "../state/live.ts";
import { progress, redrive, stop } from "../state/redrive.ts";
import { messageLink } from "../state/route.ts";
import { may } from "../state/session.ts";
import { deadLetterPlaceOf, deadLettersOf } from "../state/dead_letter_counts.ts";
import { count, many } from "../words/numbers.ts";
import { previewOf } from "./messages.tsx";
import type { QueueProps } from "./queue.tsx";

const MAX = 1_000;
const PREVIEW = 200;

const REASONS: Readonly<Record<string, string>> = {
  maxDeliveries: "failed too often",
  rejected: "rejected",
  expired: "expired",
};

function wordsOf(reason = ""): string {
  return REASONS[reason] ?? (reason === "" ? "without a reason" : reason);
}

export function DeadLetters({ queue }: QueueProps) {
  const { name } = queue;
  const place = deadLetterPlaceOf(queue);
  const [reason, setReason] = useState<string | undefined>();
  const [chosen, setChosen] = useState<ReadonlySet<string>>(new Set());
  const waiting = deadLettersOf(queue, live.value!.queues);
  const mayLook = may("consume", place);
  const { value, error, reload } = useAnswer<{ deadLetters: readonly DeadLetter[] }>(
    mayLook ? `GET ${path`/queues/${name}/dead-letters`}` : undefined,
    { max: MAX, preview: PREVIEW },
    { stamp: waiting },
  );
  if (!mayLook) {
    return <p class="nothing">To look at dead letters takes the permission consume={place}.</p>;
  }
  const letters = value?.deadLetters ?? [];
  const groups = Map.groupBy(letters, (letter) => letter.reason ?? "");
  const shown = reason === undefined ? letters : groups.get(reason) ?? [];
  const ids = shown.filter(({ id }) => chosen.has(id)).map(({ id }) => id);
  const total = Math.max(waiting, letters.length);
  const wanted = ids.length || (reason === undefined ? total : shown.length);
  const mayRedrive = may("publish") && shown.length > 0 && progress.value === undefined;

  const choose = (id: string, is: boolean) => {
    const next = new Set(chosen);
    if (is) next.add(id);
    else next.delete(id);
    setChosen(next);
  };
  const bringBack = async () => {
    // The API has no name for the absence of a reason.
    const named = ids.length === 0 && reason === "" ? shown.map(({ id }) => id) : ids;
    const choice = named.length > 0 ? { ids: named } : { reason };
    const done = await redrive(name, choice, wanted);
    setChosen(new Set());
    await reload();
    return done;
  };
  const purge = async () => {
    const { purged } = await ask<{ purged: number }>(
      `POST ${path`/queues/${name}`}/dead-letters:purge`,
    );
    await reload();
    return `${many(purged, "dead letter")} removed`;
  };

  if (value !== undefined && letters.length === 0) {
    return (
      <p class="nothing">
        No dead letters. What fails too often, is rejected or expires is kept in{" "}
        {place}, and can be brought back from here.
      </p>
    );
  }
  return (
    <section aria-label="Dead letters">
      <div class="tools">
        <span class="switch" role="group" aria-label="Why they died">
          <button
            type="button"
            aria-pressed={reason === undefined}
            onClick={() => setReason(undefined)}
          >
            All <small>{count(total)}</small>
          </button>
          {[...groups].map(([one, group]) => (
            <button
              type="button"
              key={one}
              aria-pressed={reason === one}
              onClick={() => setReason(one)}
            >
              {wordsOf(one)} <small>{count(group.length)}{letters.length === MAX && "+"}</small>
            </button>
          ))}
        </span>
        {mayRedrive && ids.length > 0 && (
          <Action kind="main" run={bringBack}>Bring back {count(ids.length)} chosen</Action>
        )}
        {mayRedrive && ids.length === 0 && (
          <Risk
            kind="main"
            asks={`Bring back the dead letters of ${name}?`}
            loses={
              <p>
                <strong>{many(wanted, "dead letter")}</strong>
                {reason !== undefined && letters.length === MAX && " or more"}{" "}
                will be delivered again. Jobs that fail again return here, and are not retried by
                this redrive.
              </p>
            }
            yes={`Bring back ${many(wanted, "dead letter")}`}
            no="Cancel"
            isLong
            run={bringBack}
          >
            Bring back all {count(wanted)}
          </Risk>
        )}
        {may("manage", place) && letters.length > 0 && (
          <Risk
            asks={`Remove the dead letters of ${name}?`}
            loses={
              <p>
                <strong>{many(total, "dead letter")}</strong>{" "}
                will be gone for good, whatever the reason. Nothing can bring them back then.
              </p>
            }
            yes={`Remove ${many(total, "dead letter")}`}
            run={purge}
          >
            Remove all
          </Risk>
        )}
      </div>
      <Way queue={name} />
      <Trouble error={error} />
      <VirtualTable
        label="Dead letters"
        items={shown}
        keyOf={({ id }) => id}
        columns={columnsFor(chosen, choose)}
      />
      {letters.length === MAX && <p class="hint">These are the oldest {count(MAX)}.</p>}
    </section>
  );
}

/** How far the letters are that are being brought back. */
function Way({ queue }: { queue: string }) {
  const way = progress.value;
  if (way?.queue !== queue) return null;
  return (
    <p class="way">
      <progress max={way.total} value={way.moved} aria-label="Brought back" />
      {count(way.moved)} of {count(way.total)} brought back
      {way.id !== undefined && <Action kind="small" run={stop}>Stop</Action>}
    </p>
  );
}

function columnsFor(
  chosen: ReadonlySet<string>,
  choose: (id: string, is: boolean) => void,
): Column<DeadLetter>[] {
  return [
    {
      name: "Message",
      cell: ({ id, message }) => (
        <span class="pick">
          <input
            type="checkbox"
            aria-label={`Choose ${message ?? id}`}
            checked={chosen.has(id)}
            onChange={(event) => choose(id, event.currentTarget.checked)}
          />
          <a href={messageLink(id)}>{message ?? id}</a>
        </span>
      ),
    },
    {
      name: "Why",
      cell: ({ reason, detail }) => (
        <span class="preview" title={detail}>
          {wordsOf(reason)}
          {detail !== undefined && <>: {detail}</>}
        </span>
      ),
    },
    {
      name: "Died",
      width: 110,
      isWide: true,
      cell: ({ died }) => died === undefined ? "–" : <When at={died} />,
    },
    {
      name: "Deliveries",
      width: 90,
      isNumber: true,
      isWide: true,
      cell: ({ deliveries }) => deliveries === undefined ? "–" : count(deliveries),
    },
    {
      name: "Body",
      isWide: true,
      cell: (letter) => <span class="preview">{previewOf(letter)}</span>,
    },
  ];
}
