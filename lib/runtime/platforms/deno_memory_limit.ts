/**
 * Finds how much memory the process may use.
 *
 * @module
 */

/**
 * The lowest limit of the process's cgroups, or else the machine's memory; `Infinity` if unknown.
 */
export function memoryLimit(): number {
  let totalBytes = Infinity;
  try {
    totalBytes = Deno.systemMemoryInfo().total || Infinity;
  } catch {
    // The permission is missing.
  }
  return Math.min(totalBytes, cgroupMemoryLimit(readOrEmpty));
}

/**
 * The lowest limit of the process's cgroup and its ancestors, in version 1 or 2 (cgroups(7)). In a
 * container, the path may not exist, and the root of the mount is then the container's cgroup.
 */
export function cgroupMemoryLimit(read: (path: string) => string): number {
  let lowest = Infinity;
  for (const [, controllers, path] of read("/proc/self/cgroup").matchAll(/^\d+:([^:]*):(.*)$/gm)) {
    const isVersion2 = controllers === "";
    if (!isVersion2 && !controllers!.split(",").includes("memory")) continue;
    const names = path!.split("/").filter((name) => name !== "");
    for (let depth = 0; depth <= names.length; depth++) {
      const directory = [
        "/sys/fs/cgroup",
        ...isVersion2 ? [] : ["memory"],
        ...names.slice(0, depth),
      ];
      const file = (name: string): string => read([...directory, `memory.${name}`].join("/"));
      // Above `high`, the kernel throttles the process. `stat` includes ancestors outside the
      // mount.
      const limits = isVersion2
        ? [file("max"), file("high")]
        : [file("limit_in_bytes"), /^hierarchical_memory_limit (\d+)/m.exec(file("stat"))?.[1]];
      // "max" and a missing file mean no limit.
      for (const limit of limits) lowest = Math.min(lowest, Number(limit) || Infinity);
    }
  }
  return lowest;
}

function readOrEmpty(path: string): string {
  try {
    return Deno.readTextFileSync(path);
  } catch {
    return "";
  }
}
