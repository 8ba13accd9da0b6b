/**
 * The request context of an SQS action.
 *
 * @module
 */

import type { Client, Queue, WaitOptions } from "../../../../../client/mod.ts";
import type { HttpHost, HttpRequest } from "../../common/host.ts";
import { httpLimits } from "../../common/limits.ts";
import { publicUrlOf } from "../../common/public_url.ts";
import type { Caller } from "./caller.ts";
import { arnOf, queueNameOf, queueUrl } from "./queue_url.ts";
import type { ActionName, InputOf, OutputOf } from "./shapes.ts";

/** One request for an action. */
export class Call<Input = unknown> {
  #queue: Queue | undefined;

  constructor(
    readonly host: HttpHost,
    readonly request: HttpRequest,
    readonly caller: Caller,
    /** The parsed input. Required parameters are present. */
    readonly input: Input,
    /** Whether the request uses the JSON protocol rather than the query protocol. */
    readonly isJson: boolean,
    /** The private client of an administrative action. */
    private readonly ownClient?: Client,
  ) {}

  get client(): Client {
    return this.ownClient ?? this.caller.client;
  }

  /** The timeout for cluster requests, and a signal that aborts when the caller disconnects. */
  get wait(): WaitOptions {
    return { timeoutMs: httpLimits.timeoutMsDefault, signal: this.request.signal };
  }

  /** The name of the queue that the request is about. */
  get queueName(): string {
    return queueNameOf((this.input as { QueueUrl: string }).QueueUrl);
  }

  /** The queue that the request is about. */
  get queue(): Queue {
    return this.#queue ??= this.client.queue(this.queueName);
  }

  /** The URL of a queue, as this client reaches it. */
  urlOf(queue: string): string {
    return queueUrl(publicUrlOf(this.request), queue);
  }

  arnOf(queue: string): string {
    return arnOf(this.caller.region, queue);
  }
}

/** The handler of each action. */
export type Operations = {
  readonly [A in ActionName]: (call: Call<ValidatedInput<A>>) => Promise<OutputOf<A>>;
};

/** Marks the required members as present. */
type ValidatedInput<A extends ActionName> =
  & InputOf<A>
  & { readonly [Name in RequiredNamesOf<A>]: NonNullable<InputOf<A>[Name]> };

type RequiredNamesOf<A extends ActionName> = Extract<
  (typeof import("./shapes.ts").ACTIONS)[A] extends { readonly needs: readonly (infer Name)[] }
    ? Name
    : never,
  keyof InputOf<A>
>;
