/**
 * Disks for nodes under test: one that can lose power, one that can fill up, and a plain directory.
 *
 * @module
 */

import { until } from "../waiting.ts";
import { buildShim } from "./fault_injection.ts";

/** Storage for a node's data. */
export interface TestDisk extends AsyncDisposable {
  /** The data directory, initially empty. */
  readonly directory: string;
  /** The mount point, if the disk has its own file system. */
  readonly mount?: string;
  /** Makes the disk usable again with the data that survived. No process may be using it. */
  recover(): Promise<void>;
}

/** An in-memory file system, if the machine has one. */
export function memoryRoot(): string | undefined {
  try {
    return Deno.statSync("/dev/shm").isDirectory ? "/dev/shm" : undefined;
  } catch {
    return undefined;
  }
}

async function newDirectory(root = memoryRoot()): Promise<string> {
  return await Deno.makeTempDir({
    prefix: "flowmq-faults-",
    ...(root === undefined ? {} : { dir: root }),
  });
}

/** A plain directory, which never loses a write. */
export class PlainDisk implements TestDisk {
  readonly directory: string;

  private constructor(directory: string) {
    this.directory = directory;
  }

  /** Creates the directory, in memory if possible. */
  static async make(): Promise<PlainDisk> {
    return new PlainDisk(await newDirectory());
  }

  recover(): Promise<void> {
    return Promise.resolve();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Deno.remove(this.directory, { recursive: true });
  }
}

/** Runs a system tool. @throws {Error} with its last output, if its exit code is not in `good`. */
async function tool(name: string, args: readonly string[], good: readonly number[] = [0]) {
  const command = new Deno.Command(name, {
    args: [...args],
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  });
  const { code, stdout, stderr } = await command.output();
  if (good.includes(code)) return;
  const words = new TextDecoder().decode(stderr) + new TextDecoder().decode(stdout);
  throw new Error(`${name} ${args.join(" ")}: exit code ${code}: ${words.trim()}`);
}

/**
 * Waits while the file system is busy. A program that another test file is starting briefly shares
 * all open files of this process.
 */
function unmount(path: string): Promise<void> {
  return until(`${path} is no longer busy`, async () => {
    try {
      await tool("umount", [path]);
      return true;
    } catch (error) {
      if (String(error).includes("busy")) return false;
      throw error;
    }
  });
}

/** The exit codes of `e2fsck` for a clean and for a repaired file system. */
const fsckDone = [0, 1];

/** A file system in an image file, which can simulate a power loss. */
export class LoopDisk implements TestDisk {
  readonly directory: string;
  readonly mount: string;
  readonly #base: string;
  readonly #cut: (mount: string) => boolean;

  private constructor(base: string, cut: (mount: string) => boolean) {
    this.#base = base;
    this.mount = `${base}/mount`;
    this.directory = `${this.mount}/trial`;
    this.#cut = cut;
  }

  /**
   * Creates and mounts the disk, if this machine supports that. The image is in `root`, or in
   * memory, where syncs are fast.
   */
  static async make(mebibytes = 64, root?: string): Promise<LoopDisk> {
    const base = await newDirectory(root);
    const disk = new LoopDisk(base, powerCutter(await buildShim()));
    await Deno.mkdir(disk.mount);
    const image = await Deno.open(`${base}/image`, { write: true, create: true });
    await image.truncate(mebibytes * 1024 * 1024);
    image.close();
    await tool("mkfs.ext4", ["-q", "-F", `${base}/image`]);
    await disk.#mount();
    await Deno.mkdir(disk.directory);
    await tool("sync", ["-f", disk.mount]);
    return disk;
  }

  /** Drops all unsynced data. Every later system call on this file system fails. */
  cutPower(): void {
    if (!this.#cut(this.mount)) throw new Error(`Cannot simulate a power cut on ${this.mount}`);
  }

  async recover(): Promise<void> {
    await unmount(this.mount);
    // A mount namespace that was created meanwhile keeps the old file system alive, and mounting
    // the same file again would return that one, still shut down.
    await tool("cp", ["--sparse=always", `${this.#base}/image`, `${this.#base}/copy`]);
    await Deno.rename(`${this.#base}/copy`, `${this.#base}/image`);
    await tool("e2fsck", ["-f", "-y", `${this.#base}/image`], fsckDone);
    await this.#mount();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await unmount(this.mount);
    await Deno.remove(this.#base, { recursive: true });
  }

  async #mount(): Promise<void> {
    await tool("mount", ["-o", "loop", `${this.#base}/image`, this.mount]);
  }
}

function powerCutter(shim: string): (mount: string) => boolean {
  return (mount) => {
    const library = Deno.dlopen(shim, {
      cut_power_of: { parameters: ["buffer"], result: "i32" },
    });
    try {
      return library.symbols.cut_power_of(new TextEncoder().encode(`${mount}\0`)) === 0;
    } finally {
      library.close();
    }
  };
}

/** A fixed-size in-memory file system that can fill up and be resized. */
export class SmallDisk implements TestDisk {
  readonly directory: string;
  readonly mount: string;

  private constructor(mount: string) {
    this.mount = mount;
    this.directory = `${mount}/trial`;
  }

  /** Mounts the disk. @throws {Error} If this machine does not support that. */
  static async make(kibibytes: number): Promise<SmallDisk> {
    const mount = await newDirectory();
    await tool("mount", ["-t", "tmpfs", "-o", `size=${kibibytes}k`, "flowmq-faults", mount]);
    const disk = new SmallDisk(mount);
    await Deno.mkdir(disk.directory);
    return disk;
  }

  async resize(kibibytes: number): Promise<void> {
    await tool("mount", ["-o", `remount,size=${kibibytes}k`, this.mount]);
  }

  /** Limits the number of files, including directories. */
  async limitFiles(count: number): Promise<void> {
    await tool("mount", ["-o", `remount,nr_inodes=${count}`, this.mount]);
  }

  recover(): Promise<void> {
    return Promise.resolve();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await unmount(this.mount);
    await Deno.remove(this.mount);
  }
}
