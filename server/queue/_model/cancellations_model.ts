/**
 * The recent cancellations of a partition in the reference model. Runs are too short to reach the
 * limit on their number.
 *
 * @module
 */

import { CANCELLATION_BOUNDS } from "../../../format/cancellation.ts";

interface ModelCancellation {
  readonly offset: number;
  readonly outcome: "waiting" | "running";
  readonly wasDelivered: boolean;
  readonly token: number;
  untilMs: number;
}

export class CancellationsModel {
  #records: ModelCancellation[] = [];

  get firstDeadlineMs(): number {
    return Math.min(...this.#oldest.map(({ untilMs }) => untilMs));
  }

  find(offset: number): ModelCancellation | undefined {
    return this.#records.find((record) => record.offset === offset);
  }

  add(record: Omit<ModelCancellation, "untilMs">, fromMs: number): void {
    if (!record.wasDelivered && record.token === 0) return;
    this.#records.push({ ...record, untilMs: fromMs + CANCELLATION_BOUNDS.retentionMs });
  }

  dropExpired(nowMs: number): void {
    while (this.firstDeadlineMs <= nowMs) {
      const due = this.#oldest.filter(({ untilMs }) => untilMs <= nowMs);
      this.#records = this.#records.filter((record) => !due.includes(record));
    }
  }

  renew(nowMs: number): void {
    for (const record of this.#records) {
      record.untilMs = Math.max(record.untilMs, nowMs + CANCELLATION_BOUNDS.retentionMs);
    }
  }

  /** The oldest record of an undelivered message, and that of a delivered one. */
  get #oldest(): ModelCancellation[] {
    return [false, true].flatMap((wasDelivered) =>
      this.#records.find((record) => record.wasDelivered === wasDelivered) ?? []
    );
  }
}
