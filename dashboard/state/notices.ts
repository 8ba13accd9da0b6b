/**
 * Notifications about user actions. Success notifications dismiss themselves.
 *
 * @module
 */

import { signal } from "@preact/signals";
import { Refusal } from "../api/ask.ts";

export interface Notice {
  readonly id: number;
  readonly text: string;
  readonly isBad: boolean;
}

export const notices = signal<readonly Notice[]>([]);

const SHOWN_MS = 6_000;
let lastId = 0;

export function tell(text: string, isBad = false): void {
  const notice = { id: ++lastId, text, isBad };
  notices.value = [...notices.value.slice(-3), notice];
  if (!isBad) setTimeout(() => dismiss(notice), SHOWN_MS);
}

export function dismiss({ id }: Notice): void {
  notices.value = notices.value.filter((one) => one.id !== id);
}

/** Shows an error notification. */
export function tellError(error: unknown): void {
  if (!(error instanceof Refusal)) throw error;
  tell(sentenceOf(error), true);
}

/** Formats an error, noting whether the request may have been applied. */
export function sentenceOf({ message, maybeDone }: Refusal): string {
  return maybeDone
    ? `${message}. The request may have been applied: check before you repeat it`
    : message;
}
