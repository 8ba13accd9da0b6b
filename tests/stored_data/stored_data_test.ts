/**
 * The data that each release has written opens whole, and keeps its settings. See README.md.
 *
 * @module
 */

import { assert, assertEquals, assertMatch, assertNotMatch, assertRejects } from "@std/assert";
import { withDirectory } from "../../cli/_testing.ts";
import { BASE_LEVEL, FEATURE_LEVEL } from "../../format/feature_level.ts";
import type { Client, ShardComparison } from "../../mod.ts";
import "../load_libc.ts";
import { runSize } from "../search_size.ts";
import { until } from "../waiting.ts";
import { SECRETS } from "./definitions.ts";
import {
  assertRecorded,
  expectedPorts,
  expectedProbes,
  expectedState,
  firstDefaults,
  mapValues,
  reappliedState,
  restoredPorts,
  restoredState,
  withNewDefaults,
  without,
  withTimersMoved,
} from "./expectations.ts";
import { type Fixture, readArchives } from "./fixture.ts";
import { relayOutbox } from "./outbox.ts";
import { acceptsPassword, probePorts } from "./ports.ts";
import { ReopenedCluster } from "./reopened_cluster.ts";
import { probe } from "./scenario.ts";
import { readState, type State } from "./state.ts";

const HOUR_MS = 3_600_000;

/** The quick run opens only the directories of killed nodes, which have the most kinds of data. */
function slowTest(name: string, test: () => Promise<void>): void {
  if (runSize() !== "quick") Deno.test(name, test);
}

const archives = readArchives();
const defaults = firstDefaults(archives);

Deno.test("every released feature level has an archive", () => {
  const levels = new Set(archives.map(({ level }) => level));
  // The newest level has none until it is released.
  for (let level = 0; level < FEATURE_LEVEL; level++) assert(levels.has(level), `level ${level}`);
});

for (const { version, level, fixture: fixtureOf } of archives) {
  const assertState = async (client: Client, state: State): Promise<void> =>
    assertRecorded(await readState(client, level), expectedState(state, defaults));

  const assertProbes = async (client: Client, { probes, ids }: Fixture): Promise<void> => {
    for (const [prefix, recorded] of Object.entries(probes)) {
      assertRecorded(await probe(client, level, prefix, ids[prefix]!), expectedProbes(recorded));
    }
  };

  const assertPorts = async (cluster: ReopenedCluster, ports: Fixture["ports"]): Promise<void> => {
    for (const [prefix, recorded] of Object.entries(ports ?? {})) {
      const actual = await cluster.withPorts((urls) => probePorts(urls, level, prefix));
      assertRecorded(actual, expectedPorts(recorded));
    }
  };

  for (const name of ["killed", "stopped"]) {
    const test = name === "killed" ? Deno.test : slowTest;
    test(`${version}: the directory of a ${name} node opens whole`, async () => {
      const fixture = fixtureOf(name);
      await using cluster = new ReopenedCluster(fixture);
      await cluster.start(1);
      let client = await cluster.connect();
      assertConverted(cluster);
      await assertState(client, fixture.state);

      // The second start reads what the first has converted, beside new shards.
      await client.cluster.edit({ shards: 3 });
      await cluster.stop();
      await cluster.start(1);
      client = await cluster.connect();
      await assertState(client, fixture.state);
      await assertProbes(client, fixture);
      await assertPorts(cluster, fixture.ports);
      if (fixture.outbox !== undefined) await assertOutbox(client, fixture);
    });
  }

  for (const isTailKept of [true, false]) {
    const outcome = `${isTailKept ? "commit" : "drop"} an uncommitted tail`;
    slowTest(`${version}: three nodes with unequal logs open whole, and ${outcome}`, async () => {
      const fixture = fixtureOf("cluster");
      const { leader, current, behind } = fixture.roles!;
      await using cluster = new ReopenedCluster(fixture);
      // The node that is behind cannot win the election.
      await cluster.start(isTailKept ? leader : current, behind);
      await cluster.start(isTailKept ? current : leader);
      const client = await cluster.connect();
      assertConverted(cluster);
      await assertState(client, isTailKept ? withTail(fixture.state) : fixture.state);
      await assertProbes(client, fixture);
      const [{ replicas }] = await client.cluster.compareReplicas() as [ShardComparison];
      assertEquals(replicas.map(({ hash }) => hash), Array(3).fill(replicas[0]!.hash ?? ""));
    });
  }

  slowTest(`${version}: the last node of three is verified and recovered offline`, async () => {
    const fixture = fixtureOf("cluster");
    const { leader, current, behind } = fixture.roles!;
    const members = fixture.peers.map((peer, at) => `${at + 1}=${peer}`);
    await using cluster = new ReopenedCluster(fixture);
    await cluster.offline(leader, ["log", "verify"]);
    const flags = [`--cluster=${members}`, `--lost=${current},${behind}`];
    await cluster.offline(leader, ["cluster", "recover", ...flags]);
    await cluster.start(leader);
    await assertState(await cluster.connect(), withTail(fixture.state));
  });

  for (const name of level >= 2 ? ["killed", "stopped"] : []) {
    const users = name === "stopped" ? "with" : "without";
    slowTest(`${version}: a backup ${users} users is restored whole`, async () => {
      const fixture = fixtureOf(name);
      await using cluster = new ReopenedCluster({ ...fixture, files: new Map() }, HOUR_MS);
      await cluster.start(1);
      await cluster.flowmq(["restore", "-"], fixture.files.get("cluster.backup"));
      const client = await cluster.connect();
      const expected = restoredState(expectedState(fixture.state, defaults), HOUR_MS);
      assertRecorded(await readState(client, level), expected);
      for (const [prefix, recorded] of Object.entries(fixture.probes)) {
        // A restore ends all leases.
        const results = await probe(
          client,
          level,
          prefix,
          without(fixture.ids[prefix], "leaseId"),
        );
        assertRecorded(results, withTimersMoved(without(recorded, "leaseAck"), HOUR_MS));
      }
      const ports = fixture.ports && mapValues(fixture.ports, restoredPorts);
      await assertPorts(cluster, ports);
    });
  }

  if (level >= 4) {
    slowTest(`${version}: an exported definitions file matches the data directory`, async () => {
      const fixture = fixtureOf("killed");
      await using cluster = new ReopenedCluster(fixture);
      await cluster.start(1);
      // A difference is a nonzero exit code.
      await cluster.flowmq(["definitions", "diff", "-"], fixture.files.get("exported.yaml"));
    });
  }

  for (const file of level >= 4 ? ["written.yaml", "exported.yaml"] : []) {
    slowTest(`${version}: the definitions in ${file} create the same resources`, async () => {
      const fixture = fixtureOf("definitions");
      await using cluster = new ReopenedCluster(fixture);
      await cluster.start(1);
      const variables = { ...SECRETS, FLOWMQ_TOKEN: SECRETS.ADMIN_TOKEN };
      await cluster.flowmq(["definitions", "apply", "-"], fixture.files.get(file), variables);
      const client = await cluster.connect();
      // The command's lock is a temporary queue.
      await until("the lock is released", async () => !(await client.queues()).some(isLock));
      const state = reappliedState(fixture.state);
      await assertState(client, file === "written.yaml" ? withNewDefaults(state) : state);
      // The export's queues are as the release stored them, so neither file finds a change.
      for (const other of new Set([file, "written.yaml"])) {
        await cluster.flowmq(["definitions", "diff", "-"], fixture.files.get(other), variables);
      }
      await cluster.withPorts(async (ports) => {
        assert(await acceptsPassword(ports, "guest", SECRETS.GUEST_PASSWORD));
        assert(!await acceptsPassword(ports, "guest", "another password"));
      });
    });
  }

  if (level >= 5) {
    slowTest(
      `${version}: a quarantined queue stays frozen, and resumes with its data`,
      async () => {
        await using cluster = new ReopenedCluster(fixtureOf("quarantine"));
        await cluster.start(1);
        const jobs = (await cluster.connect()).queue("jobs");
        await assertRejects(() => jobs.purge(), Error, "quarantine");
        await cluster.flowmq(["quarantine", "lift", "--shard=0"]);
        // The skipped publish keeps its offset.
        assertEquals((await jobs.publish("later")).offset, 2);
        assertEquals(await Array.fromAsync(jobs.peek(), (one) => one.text()), ["kept", "later"]);
      },
    );
  }

  for (const place of level === 5 ? ["log", "snapshot"] : []) {
    slowTest(`${version}: a deleted topic in the quarantine of a ${place} is ignored`, async () => {
      const fixture = fixtureOf(`deleted-topic-in-${place}`);
      await using cluster = new ReopenedCluster(fixture);
      assertMatch(await cluster.offline(1, ["log", "dump", "--queue=mails"]), /kept/);
      await cluster.offline(1, ["log", "verify"]);
      await cluster.offline(1, ["cluster", "recover"]);
      await cluster.start(1);
      const client = await cluster.connect();
      // This queue only made the release write its snapshot.
      if (place === "snapshot") await client.deleteQueue("bulk");
      await assertState(client, fixture.state);
      assertNotMatch(await cluster.flowmq(["cluster", "status"]), /quarantine/);
      await cluster.flowmq(["quarantine", "lift", "--shard=0"]);
      await withDirectory(async (directory) => {
        await cluster.flowmq(["backup", `${directory}/all.backup`]);
        await cluster.flowmq(["restore", `${directory}/all.backup`, "--replace", "--dry-run"]);
      });
      await client.topics.create("events");
    });
  }
}

/** Checks that no later start has to replay entries from below the base level. */
function assertConverted(cluster: ReopenedCluster): void {
  const levels = cluster.snapshotLevels();
  assert(levels.every((level = 0) => level >= BASE_LEVEL), `The snapshots have levels ${levels}`);
}

function isLock({ name }: { readonly name: string }): boolean {
  return name === "flowmq.definitions.lock";
}

/** Adds the message that only the leader had written. */
function withTail(state: State): State {
  const tail = state.queues["tail"]!;
  const messages = [...tail.messages, { body: "uncommitted", state: "ready", options: {} }];
  const counts = { published: messages.length, ready: messages.length };
  return { ...state, queues: { ...state.queues, tail: { ...tail, counts, messages } } };
}

function assertOutbox(client: Client, { files, outbox }: Fixture): Promise<void> {
  return withDirectory(async (directory) => {
    Deno.writeFileSync(`${directory}/outbox.sqlite`, files.get("outbox.sqlite")!);
    assertRecorded(await relayOutbox(client, `${directory}/outbox.sqlite`), outbox);
  });
}
