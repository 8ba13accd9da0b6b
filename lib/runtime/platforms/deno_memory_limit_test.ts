import { assertEquals } from "@std/assert";
import { cgroupMemoryLimit } from "./deno_memory_limit.ts";

const limitOf = (files: Record<string, string>) => cgroupMemoryLimit((path) => files[path] ?? "");

Deno.test("the memory limit is the lowest of a cgroup and its ancestors", () => {
  assertEquals(
    limitOf({
      "/proc/self/cgroup": "0::/system.slice/flowmq.service\n",
      "/sys/fs/cgroup/system.slice/memory.max": "1073741824\n",
      "/sys/fs/cgroup/system.slice/flowmq.service/memory.max": "max\n",
    }),
    2 ** 30,
  );
});

Deno.test("a container of cgroup version 1 has its limit at the root of the mount", () => {
  assertEquals(
    limitOf({
      "/proc/self/cgroup": "5:cpu,cpuacct:/docker/ab\n4:memory:/docker/ab\n",
      "/sys/fs/cgroup/memory/memory.limit_in_bytes": "536870912\n",
    }),
    2 ** 29,
  );
});

Deno.test("the lower of memory.high and memory.max is the memory limit", () => {
  for (const [high, max] of [["1024", "max"], ["1024", "4096"], ["max", "1024"]]) {
    const files = {
      "/sys/fs/cgroup/a/memory.high": `${high}\n`,
      "/sys/fs/cgroup/a/memory.max": `${max}\n`,
    };
    assertEquals(limitOf({ "/proc/self/cgroup": "0::/a/b\n", ...files }), 1_024);
  }
});

Deno.test("the hierarchical limit of cgroup version 1 applies, as for a task of Amazon ECS", () => {
  assertEquals(
    limitOf({
      "/proc/self/cgroup": "4:memory:/ecs/task/container\n",
      "/sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
      "/sys/fs/cgroup/memory/memory.stat": "rss 4096\nhierarchical_memory_limit 536870912\n",
    }),
    2 ** 29,
  );
});

Deno.test("there is no memory limit without cgroups", () => {
  assertEquals(limitOf({}), Infinity);
});
