import { assertEquals } from "@std/assert";
import { workerGroupsOf } from "./consumers.ts";

/** Each argument lists the consumers of a partition, as `name@address`. */
function rows(...partitions: string[][]): string[] {
  return workerGroupsOf(partitions.map((consumers, partition) => ({
    partition,
    consumers: consumers.map((one, sessionId) => {
      const [clientName, address] = one.split("@") as [string, string];
      const state = { receiving: true, prefetch: 10, held: 1 };
      return { sessionId, consumerId: 1, clientName, address, ...state };
    }),
  }))).map(({ clientName, hosts, instances, held }) =>
    `${instances} ${clientName} on ${hosts} with ${held}`
  ).toSorted();
}

Deno.test("a worker that is connected to several nodes is listed once", () => {
  assertEquals(
    rows(["a@10.0.0.1:5001", "b@[::1]:5002"], ["a@10.0.0.1:5003", "b@[::1]:5004"]),
    ["1 a on 10.0.0.1 with 2", "1 b on [::1] with 2"],
  );
  assertEquals(rows(["a@10.0.0.1:5001"], ["a@node 2 #7"]), ["1 a on 10.0.0.1 with 2"]);
});

Deno.test("workers with the same name are split by host, and counted within one", () => {
  const first = ["a@10.0.0.1:1", "a@10.0.0.1:2", "a@10.0.0.2:3"];
  const second = ["a@10.0.0.1:4", "a@10.0.0.1:5", "a@10.0.0.2:6"];
  assertEquals(rows(first, second), ["1 a on 10.0.0.2 with 2", "2 a on 10.0.0.1 with 4"]);
});
