/**
 * Locks for test files that run at the same time, as threads of one `deno test --parallel` or in
 * separate processes.
 *
 * @module
 */

import { repositoryRoot } from "../paths.ts";

const folder = `${repositoryRoot}dist/locks`;

/** Waits for an exclusive lock, which lasts until disposal or until the process exits. */
export async function lock(name: string): Promise<Disposable> {
  await Deno.mkdir(folder, { recursive: true });
  const file = await Deno.open(`${folder}/${name}`, { create: true, write: true });
  await file.lock(true);
  return file;
}

/**
 * Excludes tests that unmount a disk from those that create a mount namespace. The namespace would
 * keep its own copy of the mount, and the disk would stay in use.
 */
export function lockMounts(): Promise<Disposable> {
  return lock("mounts");
}
