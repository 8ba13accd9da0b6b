/**
 * Notifications about user actions. Success notifications dismiss themselves.
 *
 * @module
 */

import { signal } from "@preact/signals";
import { ApiError } from "../api/request.ts";

export interface Notice {
  readonly id: number;
  readonly text: string;
  readonly isError: boolean;
}

export const notices = signal<readonly Notice[]>([]);

const SHOWN_MS = 6_000;
let lastId = 0;

export function notify(text: string, isError = false): void {
  const notice = { id: ++lastId, text, isError };
  notices.value = [...notices.value.slice(-3), notice];
  if (!isError) setTimeout(() => dismiss(notice), SHOWN_MS);
}

export function dismiss({ id }: Notice): void {
  notices.value = notices.value.filter((one) => one.id !== id);
}

/** Shows an error notification. */
export function notifyError(error: unknown): void {
  if (!(error instanceof ApiError)) throw error;
  notify(formatError(error), true);
}

/** Formats an error, noting whether the request may have been applied. */
export function formatError({ message, maybeApplied: maybeDone }: ApiError): string {
  return maybeDone
    ? `${message}. The request may have been applied: check before you repeat it`
    : message;
}
