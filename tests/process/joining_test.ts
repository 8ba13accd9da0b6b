/**
 * Nodes that are killed while they join a cluster.
 *
 * @module
 */

import { assertEquals, assertMatch } from "@std/assert";
import { ExitCode } from "../../cli/terminal/exit_codes.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { allocateAddresses } from "../loopback.ts";
import { until } from "../waiting.ts";
import { processTest } from "./process_test_case.ts";

processTest(
  "a node that is killed repeatedly while joining gets one ID, and keeps it until it is removed",
  { nodes: 0 },
  async ({ shell, directory }) => {
    const { hosts, ports } = allocateAddresses(3);
    const serve = (name: string, place: number, more = "") => {
      const { client, peer } = ports[place]!;
      return shell.start(
        `exec flowmq serve --data ${directory}/${name} --listen ${hosts[place]}:${client} ` +
          `--peer ${hosts[place]}:${peer} --no-http ${more}`,
      );
    };
    await using first = serve("a", 0);
    const [, address] = await first.printed(/clients (\S+),/);
    await shell.output(`seq 1 100 | flowmq pub numbers -s ${address}`);

    const join = `--join ${address}`;
    for (let ms = 100; ms <= 900; ms += 200) {
      await using killed = serve("b", 1, join);
      await sleep(ms);
      killed.signal("SIGKILL");
      await killed.result();
    }
    const untilBothAreUp = () =>
      shell.until("both nodes are up", `flowmq cluster status -s ${address}`, ({ stdout }) => {
        return stdout.includes(": 2 of 2 nodes up");
      });
    {
      await using second = serve("b", 1, join);
      await second.printed(/ready: node 2, /);
      await untilBothAreUp();
      second.signal("SIGKILL");
      await second.result();
    }
    await using moved = serve("b", 2);
    const [, elsewhere] = await moved.printed(/ready: node 2, clients (\S+),/);
    await untilBothAreUp();
    const numbers = await shell.output(
      `flowmq sub numbers --ack -s ${elsewhere} --no-wait | wc -l`,
    );
    assertEquals(numbers.trim(), "100");
    const logLine = "Updated this node's address in the member list";
    await until("the cluster knows where the node is", () => moved.stderr.includes(logLine));

    await shell.output(`flowmq cluster remove 2 -s ${elsewhere}`);
    assertEquals((await moved.result()).code, 0);
    await using removed = serve("b", 2, join);
    const { code, stderr } = await removed.result();
    assertEquals(code, ExitCode.dataDirectory);
    assertMatch(
      stderr,
      /^flowmq: node 2 was removed from its cluster\. Move .* as a new node\. .* --undo$/m,
    );
  },
);
