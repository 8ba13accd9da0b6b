/**
 * A cluster of a released version loses its majority, and the current version recovers from the
 * last node.
 *
 * @module
 */

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { processTest } from "../process/process_test_case.ts";
import { isAtLeast, releases } from "./released_version.ts";
import { Versions } from "./versions.ts";

for (const release of releases) {
  const versions = new Versions(release);
  processTest(
    `the last node of a ${release.version} cluster recovers with all its data`,
    { adapt: versions.adapt, serveArguments: ["--shards=2"] },
    async (test) => {
      const { cluster, shell } = test;
      const [last, ...lost] = cluster.nodes;
      const { dataDirectory, serveArguments } = last!.settings;
      const { connect } = await release.client();
      const client = await test.connect("released", {}, connect);
      const queues = ["a", "b"].map((name) => client.queue(name));
      const publish = () => Promise.all(queues.map((queue) => queue.publish("hello")));
      for (let i = 0; i < 20; i++) await publish();
      await lost[0]!.stop();
      // A publish now needs both remaining nodes.
      await publish();
      await lost[1]!.stop();
      await last!.stop();

      const recover = `flowmq cluster recover ${dataDirectory}`;
      // Since 0.3.0, the data directory has the member list.
      const hasMemberList = isAtLeast(release, "0.3.0");
      if (!hasMemberList) {
        assertMatch(
          (await shell.run(recover)).stderr,
          /pass the same --cluster as to flowmq serve/,
        );
      }
      const members = serveArguments.find((word) => word.startsWith("--cluster="));
      await shell.output(`${recover} ${members} --lost 2,3`);
      versions.set(1, "today");
      await last!.start();
      await publish();
      for (const queue of queues) assertEquals((await queue.info()).ready, 22);
      assertEquals((await shell.run("flowmq cluster status")).code, 0);

      // A lost node that returns stops if it understands the removal notice, and is ignored
      // otherwise.
      const returned = lost[0]!;
      if (!hasMemberList) await returned.start();
      else if (isAtLeast(release, "0.4.0")) {
        // It may serve for a few seconds, while it looks for evidence that the recovery was a
        // mistake.
        await returned.start().then(() => returned.ended(), () => {});
        assertMatch(await Deno.readTextFile(returned.settings.logPath), /node 2 was excluded/);
      } else await assertRejects(() => returned.start(), Error, "was removed");
      await publish();
      assertEquals((await shell.run(`flowmq verify --server ${last!.clientAddress}`)).code, 0);
    },
  );
}
