import { assertEquals } from "@std/assert";
import { type Command, queueSettings, ShardMachine } from "../../queue/mod.ts";
import {
  type ClientRequest,
  decodeCommand,
  decodeFrame,
  decodeReply,
  encodeCommand,
  encodeRequest,
  type ServerReply,
} from "../../../lib/wire/mod.ts";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import { Authorizer } from "../clients/authorizer.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { OutcomeCallback } from "../common/running_shard.ts";
import type { Shard } from "../shard/shard.ts";
import { ShardClients } from "../shard/shard_clients.ts";
import { RequestHandler, type RequestHost } from "../dispatch/request_handler.ts";

/** A leader with one message in partition 1, whose commands are applied when they are proposed. */
class Rig {
  readonly machine = new ShardMachine({ shard: 0 });
  readonly proposed: string[] = [];
  readonly replies: ServerReply[] = [];
  readonly link = {
    relayed: false,
    closed: false,
    send: (bytes: Uint8Array) => {
      const { type, payload } = decodeFrame(bytes);
      this.replies.push(decodeReply(type, payload));
    },
  } as unknown as ClientLink;
  readonly #handler: RequestHandler;
  #index = 0;

  constructor() {
    const { machine } = this;
    const propose = (bytes: Uint8Array, done?: OutcomeCallback) => {
      const command = decodeCommand(bytes);
      this.proposed.push(command.kind);
      const reply = this.apply(command);
      done?.({ kind: "applied", reply, index: this.#index, term: 1 });
    };
    const shard = {
      id: 0,
      leading: true,
      isServing: true,
      hasBegunTerm: true,
      full: false,
      admission: {
        admit: () => undefined,
        hold: () => () => {},
        leasesAllowed: (_partitionId: number, count: number) => count,
      },
      refusedAcks: { isEmpty: true },
      reportDamage: () => false,
      pollGuard: { polled() {} },
      machine,
      access: { isOpen: true, whenOpen: (goOn: () => void) => goOn() },
      read: (done: (isCurrent: boolean) => void) => done(true),
      propose,
      proposeCommand: (command: Parameters<typeof encodeCommand>[0], done?: OutcomeCallback) =>
        propose(encodeCommand(command), done),
      term: 1,
      nowMs: 1_000,
      dateOf: (ms: number) => ms,
    } as unknown as Shard;
    const clients = new ShardClients(shard, { clock: new ManualClock() } as unknown as ShardHost);
    Object.assign(shard, { clients, authorizer: new Authorizer(shard, { now: () => 0 }) });
    const host = { shards: { get: () => shard }, shardCount: () => 1 } as unknown as RequestHost;
    this.#handler = new RequestHandler(host);
    this.apply({
      kind: "createPartition",
      partitionId: 1,
      queueId: 1,
      queueName: "jobs",
      partitionNumber: 0,
      settings: queueSettings(),
    });
  }

  apply(command: Command) {
    const index = ++this.#index;
    return this.machine.apply({ index, term: 1, timestampMs: 1_000 + index }, command);
  }

  /** @returns The kind of the response, or the message of an error. */
  ask(request: ClientRequest): string {
    this.#handler.handle(this.link, decodeFrame(encodeRequest(request, 0, 1)));
    const reply = this.replies.pop()!;
    return reply.kind === "error" ? `${reply.name}: ${reply.message}` : reply.kind;
  }
}

const receive = { kind: "receive", partitionId: 1, countMax: 5, leaseMs: 0 } as const;
Deno.test("a receive from an empty partition is answered without a log entry", () => {
  const rig = new Rig();
  rig.apply({ kind: "raiseLevel", level: 2 });
  assertEquals([rig.ask(receive), rig.proposed], ["received", []]);
  const elsewhere = { ...receive, partitionId: 2 };
  assertEquals(
    rig.ask(elsewhere),
    "partitionNotFound: The partition is no longer in shard 0",
  );
});
