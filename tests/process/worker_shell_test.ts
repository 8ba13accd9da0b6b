import { assertEquals } from "@std/assert";
import { until } from "../waiting.ts";
import { processTest } from "./process_test_case.ts";

processTest(
  "flowmq sub --exec lets its command finish on the first Ctrl-C, and stops it on the second",
  { nodes: 1 },
  async ({ shell }) => {
    await shell.output("seq 2 | flowmq pub jobs");
    const command = "echo $$ > pid; echo begun; sleep 1; echo goes on; sleep 60; echo is over";
    await using worker = shell.start(`exec flowmq sub jobs --exec '${command}'`);
    await worker.printed(/begun/);
    worker.signal("SIGINT");
    await worker.printed(/goes on/);
    worker.signal("SIGINT");
    assertEquals((await worker.result()).code, 130);
    await until("the command has ended", async () => {
      return (await shell.run("kill -0 $(cat pid)")).code !== 0;
    });
  },
);
