import { assertEquals } from "@std/assert";
import {
  decodeFrame,
  decodeTermRegression,
  type PeerState,
  type ReplicaTerm,
} from "../../../lib/wire/mod.ts";
import { Reminders } from "./reminders.ts";
import { TermMemory } from "../replication/term_memory.ts";

Deno.test("a rolled-back disk is detected despite badly timed disconnects", () => {
  const terms = new TermMemory();
  const observeTerm = (term: number) => {
    terms.record({ kind: "heartbeat", from: 2, to: 1, commit: 0, round: 0, term });
  };
  const sent: Uint8Array[] = [];
  const reminders = new Reminders((_, frames) => sent.push(...frames) > 0);
  const take = () =>
    sent.splice(0).map((bytes) => decodeTermRegression(decodeFrame(bytes).payload));
  /** Node 2 announces the initial term of its replica in one run. */
  const announce = (life: number, replicas: ReplicaTerm[]) => {
    reminders.onNodeState(2, { life, replicas } as unknown as PeerState, [{
      id: 0,
      peers: { terms },
    }]);
    return take();
  };
  observeTerm(7);
  assertEquals(announce(1, [{ replica: 2, term: 7 }]), []);
  // Node 2 reaches a later term in this run and announces its initial term again, which is not a
  // rollback.
  observeTerm(9);
  assertEquals(announce(1, [{ replica: 2, term: 7 }]), []);

  assertEquals(announce(2, []), [], "its replicas do not run yet");
  assertEquals(announce(2, [{ replica: 2, term: 5 }]), [{ replica: 2, term: 9 }]);
  // The reminder was lost. The next node state and the next connection repeat it.
  assertEquals(announce(2, [{ replica: 2, term: 5 }]), [{ replica: 2, term: 9 }]);
  reminders.remind(2);
  assertEquals(take(), [{ replica: 2, term: 9 }]);

  // In its next run, the disk is current again.
  assertEquals(announce(3, [{ replica: 2, term: 9 }]), []);
  assertEquals(
    announce(1, [{ replica: 2, term: 7 }]),
    [],
    "a stale update from an earlier incarnation",
  );
  assertEquals(announce(3, [{ replica: 2, term: 9 }]), []);
});
