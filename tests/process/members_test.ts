/**
 * Membership changes by operator commands, on real processes under load.
 *
 * @module
 */

import { assertEquals, assertMatch } from "@std/assert";
import { allocateAddresses } from "../loopback.ts";
import { processTest } from "./process_test_case.ts";
import { steadyLoad, Workload } from "./workload.ts";

/** The time limit for one change. */
const STEP_SECONDS = 90;

processTest(
  "clients are unaffected while a cluster grows to five nodes, shrinks to three, and replaces each, one after its loss",
  { serveArguments: ["--shards=4"] },
  async (test) => {
    const { shell, cluster } = test;
    await using running = new AsyncDisposableStack();
    await using work = await Workload.start((name) => test.connect(name), steadyLoad);
    await work.progressed(200);

    /** The client addresses of all nodes, including those that join later. */
    const servers = [...cluster.servers];
    /** A machine that has not joined yet: its peer address, and how to start its node. */
    const newMachine = () => {
      const { hosts: [host], ports: [ports] } = allocateAddresses(1);
      const [server, peer] = [`${host}:${ports!.client}`, `${host}:${ports!.peer}`];
      const data = `new-${host}-${ports!.client}`;
      const start = () => {
        const line = `exec flowmq serve --data ${data} --listen ${server} --peer ${peer}`;
        running.use(shell.start(`${line} --join ${servers.join(",")} 2>${data}.log`));
        servers.push(server);
      };
      return { peer, start };
    };

    const pauses: string[] = [];
    /** Changes the membership under load, and measures the longest gap between confirmations. */
    const step = async (command: string, node?: ReturnType<typeof newMachine>) => {
      const sinceMs = performance.now();
      const line = `flowmq cluster ${command} -s ${servers.join(",")}`;
      const changing = shell.output(line, STEP_SECONDS);
      node?.start();
      await changing;
      await work.progressed(200);
      const seconds = ((performance.now() - sinceMs) / 1_000).toFixed(1);
      pauses.push(
        `${command}: ${Math.round(work.history.longestGapMs(sinceMs))} ms, in ${seconds} s`,
      );
    };

    for (let i = 0; i < 2; i++) {
      const machine = newMachine();
      await step(`add ${machine.peer}`, machine);
    }
    await step("remove 4");
    await step("remove 5");
    for (const node of cluster.nodes) {
      const { id } = node;
      // The last node is lost before it is replaced.
      if (id === 3) await node.kill();
      const machine = newMachine();
      await step(`replace ${id} ${machine.peer}`, machine);
    }

    await work.finish();
    console.log(`longest pauses of publishing:\n  ${pauses.join("\n  ")}`);
    console.log(work.history.summary());
    assertEquals(work.history.check(), []);
    const { unconfirmed, ackFailures } = work.history.totals;
    assertEquals({ unconfirmed, ackFailures }, { unconfirmed: 0, ackFailures: 0 });

    const ends = await Promise.all(cluster.nodes.map((node) => node.ended()));
    assertEquals(ends, ["exit code 0", "exit code 0", "SIGKILL"]);
    const where = servers.slice(-3).join(",");
    await shell.until("the cluster is healthy", `flowmq cluster status -s ${where}`);
    await shell.output(`flowmq verify -s ${where}`);
  },
);

processTest(
  "a secured cluster admits only one node per join token",
  { nodes: 0 },
  async ({ shell }) => {
    const { hosts, ports } = allocateAddresses(3);
    const [first, second, third] = hosts.map((host, i) => {
      const [server, peer] = [`${host}:${ports[i]!.client}`, `${host}:${ports[i]!.peer}`];
      return { host, server, peer, line: `--data data-${i} --listen ${server} --peer ${peer}` };
    }) as [Machine, Machine, Machine];
    const admin = `-s ${first.server} --secure-dir flowmq-secure`;
    await shell.output(`flowmq secure init --nodes ${first.host}`);
    await shell.output(`mkdir -m 700 data-0 && cp -r flowmq-secure/${first.host} data-0/secure`);
    await using one = shell.start(`exec flowmq serve ${first.line}`);
    await one.printed(/ready/);

    const adding = shell.output(`flowmq cluster add ${second.peer} ${admin}`);
    const names = [second.host, third.host].join(",");
    await shell.output(`umask 077; flowmq secure join-token ${names} ${admin} > join.token`);
    const join = `--join ${first.server} --join-token-file join.token`;
    await using two = shell.start(`exec flowmq serve ${second.line} ${join}`);
    await two.printed(/ready: node 2/);
    assertEquals(await adding, `node 2 at ${second.peer} is a member\n`);
    await shell.output(`flowmq cluster status ${admin}`);

    const { code, stderr } = await shell.run(`flowmq serve ${third.line} ${join}`);
    assertEquals(code, 5);
    assertMatch(
      stderr,
      /cannot add more nodes\. Create a new token with: flowmq secure join-token/,
    );
    // The files left by the failed join are not enough to join without the token either.
    const bare = await shell.run(`flowmq serve ${third.line} --join ${first.server}`);
    assertEquals(bare.code, 5);
    assertMatch(bare.stderr, /a new node needs a join token/);
  },
);

interface Machine {
  readonly host: string;
  readonly server: string;
  readonly peer: string;
  /** The arguments of `flowmq serve` on that machine. */
  readonly line: string;
}
