/**
 * The temporary queues of a client. They belong to a session in shard 0 that has no other purpose,
 * so only closing the client or losing the cluster for the session timeout deletes them.
 *
 * @module
 */

import type { GivenSettings } from "../../format/settings.ts";
import { untilAborted } from "../../lib/runtime/waiting.ts";
import { ErrorCode, type QueueInfo } from "../../lib/wire/mod.ts";
import { Deadline } from "../common/deadline.ts";
import { type FlowMQError, hasCode, RequestTimeoutError } from "../common/errors.ts";
import { positiveMs } from "../common/options.ts";
import type { ClientCore } from "./core.ts";
import type { SettingsOptions } from "./queue_cache.ts";
import type { Session, SessionMember } from "./session.ts";

/** How long to wait for the session to notice that it has expired. */
const RETRY_MS = 50;

/** Only for clients that have created a temporary queue. */
const owners = new WeakMap<ClientCore, Owner>();

class Owner implements SessionMember {
  readonly session: Session;
  readonly #core: ClientCore;
  /** Settles when the current attempt to attach ends; with its error, if that is final. */
  #attempt: Promise<FlowMQError | undefined> | undefined;
  #endAttempt: ((error?: FlowMQError) => void) | undefined;

  constructor(core: ClientCore) {
    this.#core = core;
    this.session = core.sessions.open(0);
    this.session.onLost = core.sessions.onLost;
    this.session.add(this);
  }

  /** Waits until the session is attached, and returns its id. */
  async id(signal: AbortSignal): Promise<number> {
    while (this.session.connection === undefined) {
      this.#attempt ??= new Promise((resolve) => this.#endAttempt = resolve);
      const error = await untilAborted(this.#attempt, signal);
      if (error !== undefined) throw error;
    }
    return this.session.id;
  }

  attaching(): void {}
  down(): void {}
  sessionExpired(): void {}

  ready(): void {
    this.#notify();
  }

  denied(error: FlowMQError): void {
    this.#notify(error);
  }

  clusterReplaced(error: FlowMQError): void {
    owners.delete(this.#core);
    this.#notify(error);
  }

  #notify(error?: FlowMQError): void {
    this.#endAttempt?.(error);
    this.#attempt = this.#endAttempt = undefined;
  }
}

/** Creates a queue that belongs to this client. Succeeds if it has done so with these settings. */
export async function createTemporaryQueue(
  core: ClientCore,
  name: string,
  settings: GivenSettings,
  options: SettingsOptions = {},
): Promise<QueueInfo> {
  const timeoutMs = positiveMs("timeoutMs", options.timeoutMs ?? core.settings.requestTimeoutMs);
  const what = `create queue ${JSON.stringify(name)}`;
  const late = new RequestTimeoutError(what, timeoutMs, { maybeApplied: true });
  const { clock } = core.runtime;
  const deadline = new Deadline(clock, timeoutMs, late, core.cluster.closed, options.signal);
  return await deadline.during(async (signal) => {
    for (;;) {
      signal.throwIfAborted();
      const owner = owners.get(core) ?? new Owner(core);
      owners.set(core, owner);
      const sessionId = await core.keepAlive.during(() => owner.id(signal));
      try {
        return await core.queues.createTemporary(name, settings, sessionId, {
          ...options,
          signal,
          timeoutMs,
        });
      } catch (error) {
        if (!hasCode(error, ErrorCode.sessionNotFound)) throw error;
      }
      await core.pause(RETRY_MS, signal);
    }
  });
}

/** Whether a queue is a temporary queue of this client. */
export function ownsQueue(core: ClientCore, { owner }: QueueInfo): boolean {
  return owner !== undefined && owner === owners.get(core)?.session.id;
}

/** Resolves once the client knows whether the session of its temporary queues has expired. */
export async function ownerChecked(core: ClientCore): Promise<void> {
  await owners.get(core)?.id(core.cluster.closed).catch(() => {});
}

/** Deletes the temporary queues of a closing client. If that fails, its session expires. */
export async function deleteTemporaryQueues(core: ClientCore, signal: AbortSignal): Promise<void> {
  const session = owners.get(core)?.session;
  if (session === undefined || session.id === 0) return;
  const request = { kind: "closeSession", sessionId: session.id } as const;
  // Only stops reattaching. The request is sent here, because a session would not retry it.
  await session.close(AbortSignal.abort());
  await core.shards.request("delete temporary queues", request, { signal }).catch(() => {});
}
