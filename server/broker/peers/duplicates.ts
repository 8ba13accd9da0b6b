/**
 * Distinguishes a node that has moved or restarted from a second process with its identity, such as
 * a copy of its disk.
 *
 * The legitimate process of a node is the one that responds at the address that its peers dial.
 * Another process is admitted only after that address has stopped responding. Until then the
 * caller's connection is closed, and the caller redials.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import type { PeerHello } from "../../../lib/wire/mod.ts";
import type { PeerContact } from "./outgoing_stream.ts";

/** A caller that has not redialed for this many milliseconds is evaluated again from the start. */
const REDIAL_MS_MAX = 5_000;

/** This process has the identity of a node that is running elsewhere. */
export class DuplicateNodeError extends Error {
  override readonly name = "DuplicateNodeError";

  constructor(problem: string) {
    super(
      `${problem}. To run copied disks as a separate cluster, give each a new identity first: ` +
        "flowmq cluster fork DIR --name NAME",
    );
  }
}

/**
 * The decision on a hello. `wait` means that the known address has neither responded nor failed
 * since the caller first dialed.
 */
export type Verdict = "admit" | "wait" | "refuse";

type Caller = Pick<PeerHello, "nodeId" | "process" | "peerAddress">;

interface Candidate {
  readonly process: number | undefined;
  readonly firstCallMs: number;
  lastCallMs: number;
  /**
   * Stays set while the caller keeps dialing, so that it does not take over when the original
   * restarts.
   */
  isDuplicate: boolean;
}

/** Checks the hellos of known members for duplicates. Tracks one suspected duplicate per member. */
export class DuplicateDetector {
  readonly #clock: Pick<Clock, "monotonic">;
  readonly #candidates = new Map<NodeId, Candidate>();

  constructor(clock: Pick<Clock, "monotonic">) {
    this.#clock = clock;
  }

  /**
   * @param contact The state of the outgoing stream to that member.
   */
  evaluate(caller: Caller, contact: PeerContact): Verdict {
    const { nodeId, process, peerAddress } = caller;
    const nowMs = this.#clock.monotonic();
    const isElsewhere = peerAddress !== undefined && !contact.addresses.includes(peerAddress);
    const known = this.#candidates.get(nodeId);
    const isKnown = known !== undefined && known.process === process &&
      nowMs - known.lastCallMs < REDIAL_MS_MAX;
    const candidate = isKnown
      ? known
      : { process, firstCallMs: nowMs, lastCallMs: nowMs, isDuplicate: false };
    candidate.lastCallMs = nowMs;
    if (candidate.isDuplicate) return "refuse";

    const { answer, isFailing } = contact;
    const isContested = answer === undefined
      ? isElsewhere && !isFailing
      : answer.process !== process;
    if (!isContested) return "admit";
    this.#candidates.set(nodeId, candidate);
    // Only the reply to a ping sent after the first call proves that both processes run at once.
    candidate.isDuplicate = answer !== undefined && answer.pingedAtMs > candidate.firstCallMs;
    return candidate.isDuplicate ? "refuse" : "wait";
  }
}
