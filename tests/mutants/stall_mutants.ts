/**
 * Mutants of the rules that keep a stalled worker from acting on a lease that it has lost.
 *
 * @module
 */

import type { Mutant } from "./mutant.ts";

export const STALL_MUTANTS: readonly Mutant[] = [
  {
    name: "client-trusts-every-delivery",
    breaks: "no handler starts after its lease has ended",
    edits: [{
      file: "client/consume/lease_proofs.ts",
      find: "    return nowMs < untilMs || ",
      replace: "    return nowMs < Infinity || ",
    }],
    foundBy: "cluster",
    needs: ["freezes"],
  },
  {
    name: "client-overlooks-a-suspend",
    breaks: "no handler starts after its lease has ended while the machine slept",
    edits: [{
      file: "client/common/elapsed_clock.ts",
      find: "    if (jumpMs > NOISE_MS) this.#skippedMs += jumpMs;\n",
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["freezes"],
  },
  {
    name: "extension-of-an-ended-message-succeeds",
    breaks: "a handler is notified when another worker has finished its job",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find: '      !hasFeature(this.shard.level, "strictExtensions");\n',
      replace: "      true;\n",
    }],
    foundBy: "cluster",
    needs: ["freezes"],
  },
  {
    name: "lost-lease-does-not-abort-the-signal",
    breaks: "a handler is notified when its lease has ended",
    edits: [{
      file: "client/worker/job.ts",
      find:
        '      this.end("leaseLost", new LeaseExpiredError(queue, partition, offset), nowMs);\n',
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["freezes"],
  },
  {
    name: "expired-lease-frees-the-credit-of-a-frozen-consumer",
    breaks: "a consumer that lets a lease expire gets no messages until it shows that it is alive",
    edits: [{
      file: "server/queue/partition/lifecycle.ts",
      find: "    holder.isUnresponsive = true;\n",
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["freezes"],
  },
];
