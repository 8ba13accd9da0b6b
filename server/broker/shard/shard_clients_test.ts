import { assertEquals } from "@std/assert";
import type { EncodableCommand } from "../../../lib/wire/mod.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { OutcomeCallback } from "../common/running_shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { Shard } from "./shard.ts";
import { ShardClients } from "./shard_clients.ts";

Deno.test("a session whose client disconnects during a failed leadership transfer is detached afterwards", () => {
  const detached: EncodableCommand[] = [];
  let isHandingOver = true;
  const shard = {
    leading: true,
    proposeCommand(command: EncodableCommand, done?: OutcomeCallback) {
      if (isHandingOver) return done?.({ kind: "notLeader", leader: 0 });
      detached.push(command);
      done?.({ kind: "applied", reply: { kind: "ok" }, index: 9, term: 1 });
    },
  } as unknown as Shard;
  const clients = new ShardClients(shard, {} as ShardHost);
  const link = { closed: false } as ClientLink;
  clients.bind(2, link, 5);
  clients.linkClosed(link);
  clients.retryDetaches();
  assertEquals(detached, []);
  isHandingOver = false;
  for (let i = 0; i < 3; i++) clients.retryDetaches();
  assertEquals(detached, [{ kind: "detachSession", sessionId: 2, attachIndex: 5 }]);
});
