/**
 * Serializes applies. The lock is a temporary queue: only one client can own a name, and the
 * cluster deletes the queue when that client closes or its session expires.
 *
 * @module
 */

import { coreOf, createTemporaryQueue, hasCode, ignoreCodes } from "../../client/internal.ts";
import type { Client } from "../../mod.ts";
import { ErrorCode } from "../../lib/wire/mod.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError } from "../terminal/failures.ts";
import { formatMs } from "../terminal/format.ts";

export const LOCK_QUEUE = "flowmq.definitions.lock";

const POLL_MS = 250;

/** Well below the session timeout, so that the lock cannot expire between two checks. */
const CHECK_MS = 5_000;

export interface Lock {
  /** Throws if the lock was lost. Cheap enough to call before every change. */
  check(): Promise<void>;
}

export interface LockOptions {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  /** Called once, if another client has the lock. */
  onWait(): void;
}

/** Takes the lock. Closing the client releases it. */
export async function takeLock(client: Client, options: LockOptions): Promise<Lock> {
  const core = coreOf(client);
  const { signal } = options;
  const id = await createLockQueue(client, options);
  let checkedAtMs = core.nowMs;
  let checked = Promise.resolve();
  const verify = async (): Promise<void> => {
    // `use` keeps the queue from expiring under a policy that limits `removeUnusedMs`.
    const request = { kind: "findQueue", name: LOCK_QUEUE, use: true } as const;
    const reply = await core.shards.request("check the lock", request, { signal })
      .catch(ignoreCodes(ErrorCode.queueNotFound));
    if (reply?.queue.id === id) return;
    throw new CommandError(`lost the lock, because queue ${LOCK_QUEUE} expired or was deleted`);
  };
  return {
    check() {
      if (core.nowMs - checkedAtMs < CHECK_MS) return checked;
      checkedAtMs = core.nowMs;
      return checked = verify();
    },
  };
}

async function createLockQueue(
  client: Client,
  { timeoutMs, signal, onWait }: LockOptions,
): Promise<number> {
  const core = coreOf(client);
  const untilMs = core.nowMs + timeoutMs;
  for (let isFirst = true;; isFirst = false) {
    try {
      return (await createTemporaryQueue(core, LOCK_QUEUE, {}, { signal })).id;
    } catch (error) {
      if (!hasCode(error, ErrorCode.queueLocked)) throw error;
      if (error.message.includes("is not temporary")) {
        throw new CommandError(
          `queue ${LOCK_QUEUE} is reserved for the lock: delete it with flowmq queue rm`,
          ExitCode.refused,
        );
      }
    }
    if (core.nowMs >= untilMs) {
      throw new CommandError(
        `another apply still holds the lock after ${formatMs(timeoutMs)}; nothing was changed: ` +
          "try again, or raise --lock-timeout",
        ExitCode.refused,
      );
    }
    if (isFirst) onWait();
    await core.pause(POLL_MS, signal);
  }
}
