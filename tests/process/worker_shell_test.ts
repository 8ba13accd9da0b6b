import { assertEquals } from "@std/assert";
import { until } from "../waiting.ts";
import { processTest } from "./process_test_case.ts";

processTest(
  "flowmq sub --exec lets its command finish on the first Ctrl-C, and stops it on the second",
  { nodes: 1 },
  async ({ shell }) => {
    await shell.output("seq 2 | flowmq pub jobs");
    await shell.output("mkfifo proceed");
    const command = "echo $$ > pid; echo begun; cat proceed; sleep 600";
    await using worker = shell.start(`exec flowmq sub jobs --grace 10m --exec '${command}'`);
    await worker.printed(/begun/);
    worker.signal("SIGINT");
    await until("the worker waits for its command", () => worker.stderr.includes("second Ctrl-C"));
    await shell.output("echo goes on > proceed");
    await worker.printed(/goes on/);
    worker.signal("SIGINT");
    assertEquals((await worker.result()).code, 130);
    await shell.until("the command has ended", "! kill -0 $(cat pid)");
  },
);
