import { assertEquals } from "@std/assert";
import type { Message, Raft, Ready } from "../../../raft/mod.ts";
import { runMicrotasks } from "../../../lib/runtime/_testing.ts";
import type { ShardLimits } from "../common/config.ts";
import { shardHost } from "../cluster/_testing.ts";
import { ReadyWriter } from "./ready_writer.ts";
import type { Shard } from "./shard.ts";

/** A shard whose writes the test completes explicitly. Records its writer's actions. */
class Rig {
  readonly events: string[] = [];
  /** The writes submitted to the disk. */
  readonly writes: PromiseWithResolvers<void>[] = [];
  readonly shard = {
    leading: true,
    store: {
      pendingBytes: 0,
      persist: () => {
        this.writes.push(Promise.withResolvers<void>());
        return this.writes.at(-1)!.promise;
      },
    },
    peers: { send: (message: unknown) => void this.events.push(`sent ${message}`) },
    scrubber: { written: () => {} },
    enter: (work: () => void) => work(),
  };
  readonly raft = {
    persisted: (ready: unknown) => void this.events.push(`durable ${nameOf(ready)}`),
  };
  readonly writer = new ReadyWriter(
    this.shard as unknown as Shard,
    this.raft as unknown as Raft,
    shardHost({}),
    { uncommittedBytesMax: 1_000 } as ShardLimits,
    (error) => void this.events.push(`failed: ${(error as Error).message}`),
  );

  /** Submits a ready, and returns the resulting events. */
  take(name: string, parts: Partial<Ready>): string[] {
    const nothing = { mustPersist: false, messages: [], messagesAfterPersist: [], entries: [] };
    this.writer.take({ ...nothing, ...parts, name } as unknown as Ready);
    return this.events.splice(0);
  }

  /** Completes a write, and returns the resulting events. */
  async end(write: number): Promise<string[]> {
    this.writes[write]!.resolve();
    await runMicrotasks();
    return this.events.splice(0);
  }
}

function nameOf(ready: unknown): string {
  return (ready as { readonly name: string }).name;
}

function messages(...names: string[]): Message[] {
  return names as unknown as Message[];
}

Deno.test("a leader's entries are sent immediately, and a vote once it is durable", async () => {
  const rig = new Rig();
  const parts = { messages: messages("entries"), messagesAfterPersist: messages("vote") };
  assertEquals(rig.take("one", { mustPersist: true, ...parts }), ["sent entries"]);
  assertEquals(await rig.end(0), ["durable one", "sent vote"]);
});

Deno.test("readies are reported in order, whichever is durable first", async () => {
  const rig = new Rig();
  rig.take("one", { mustPersist: true, messagesAfterPersist: messages("ack 1") });
  rig.take("two", { mustPersist: true, messagesAfterPersist: messages("ack 2") });
  assertEquals(await rig.end(1), []);
  assertEquals(await rig.end(0), ["durable one", "sent ack 1", "durable two", "sent ack 2"]);
});

Deno.test("a response with nothing to write waits for earlier readies, and a heartbeat does not", async () => {
  const rig = new Rig();
  rig.take("one", { mustPersist: true });
  assertEquals(rig.take("two", { messagesAfterPersist: messages("ack") }), []);
  assertEquals(rig.take("three", { messages: messages("heartbeat") }), [
    "durable three",
    "sent heartbeat",
  ]);
  assertEquals(await rig.end(0), ["durable one", "durable two", "sent ack"]);
  assertEquals(rig.take("four", { messagesAfterPersist: messages("ack") }), [
    "durable four",
    "sent ack",
  ]);
});

Deno.test("a failed write is never acknowledged", async () => {
  const rig = new Rig();
  rig.take("one", { mustPersist: true, messagesAfterPersist: messages("ack") });
  rig.writes[0]!.reject(new Error("the disk is broken"));
  await runMicrotasks();
  assertEquals(rig.events, ["failed: the disk is broken"]);
});

Deno.test("a node is voting until its vote is on disk", async () => {
  const rig = new Rig();
  rig.take("entries", { mustPersist: true });
  assertEquals(rig.writer.isVoting, false);
  rig.take("vote", { mustPersist: true, hardState: { term: 2, vote: 1, commit: 0 } });
  assertEquals(rig.writer.isVoting, true);
  await rig.end(0);
  await rig.end(1);
  assertEquals(rig.writer.isVoting, false);
});

Deno.test("a leader lags when its write backlog exceeds what can be uncommitted", () => {
  const { shard, writer } = new Rig();
  const lagsWith = (pendingBytes: number) => {
    shard.store.pendingBytes = pendingBytes;
    return writer.lagsBehind;
  };
  assertEquals([2_000, 2_001].map(lagsWith), [false, true]);
  shard.leading = false;
  assertEquals(writer.lagsBehind, false, "a follower delays nobody");
});
