/**
 * The contents of the archives in `testdata/`. See README.md.
 *
 * @module
 */

import { zstdDecompressSync } from "node:zlib";
import type { Facts, State } from "./state.ts";

/** The `record.json` of a fixture: what the release reported about the files beside it. */
export interface FixtureRecord {
  /** The wall time at which the release had stopped. */
  readonly stoppedAtMs: number;
  /** The peer address of each node. */
  readonly peers: readonly string[];
  /** The token of an administrator, if the cluster has users. */
  readonly token?: string | undefined;
  /** The results of `fill()`, by prefix. */
  readonly ids: Readonly<Record<string, Facts>>;
  readonly state: State;
  /** The results of `probe()`, after the release had restarted on these files. */
  readonly probes: Readonly<Record<string, Facts>>;
  /** The results of `probePorts()`, likewise. */
  readonly ports?: Readonly<Record<string, Facts>>;
  /** The results of `relayOutbox()`, likewise. */
  readonly outbox?: unknown;
  /** The leader has an uncommitted tail. Of the followers, only one has all committed entries. */
  readonly roles?: { readonly leader: number; readonly current: number; readonly behind: number };
}

/** The files of one run of a release. */
export interface Fixture extends FixtureRecord {
  /** The contents by relative path. */
  readonly files: ReadonlyMap<string, Uint8Array>;
}

/** The fixtures of one release. */
export interface Archive {
  readonly version: string;
  readonly level: number;
  fixture(name: string): Fixture;
}

export const TESTDATA: string = `${import.meta.dirname}/testdata`;

const TAR_BLOCK_BYTES = 512;

/** Reads the archives of all releases, oldest first. */
export function readArchives(): Archive[] {
  return [...Deno.readDirSync(TESTDATA)].map(({ name }) => readArchive(`${TESTDATA}/${name}`))
    .sort((a, b) => a.version.localeCompare(b.version, "en", { numeric: true }));
}

function readArchive(path: string): Archive {
  const all = untar(zstdDecompressSync(Deno.readFileSync(path)));
  const parse = (name: string) => JSON.parse(new TextDecoder().decode(all.get(name)));
  return {
    ...parse("release.json"),
    fixture: (name) => ({ ...parse(`${name}/record.json`), files: filesIn(all, name) }),
  };
}

/** The files below a folder, by their paths relative to it. */
export function filesIn(files: Fixture["files"], folder: string): Fixture["files"] {
  return new Map(
    files.entries().filter(([path]) => path.startsWith(`${folder}/`))
      .map(([path, bytes]) => [path.slice(folder.length + 1), bytes]),
  );
}

/** Returns the regular files of a ustar archive. */
function untar(tar: Uint8Array): Fixture["files"] {
  const files = new Map<string, Uint8Array>();
  for (let at = 0; tar[at] !== 0;) {
    const field = (start: number, end: number): string =>
      new TextDecoder().decode(tar.subarray(at + start, at + end)).replace(/\0.*/s, "");
    const [name, size, type] = [field(0, 100), parseInt(field(124, 136), 8), field(156, 157)];
    at += TAR_BLOCK_BYTES;
    if (type === "0") files.set(name.replace(/^\.\//, ""), tar.subarray(at, at + size));
    at += Math.ceil(size / TAR_BLOCK_BYTES) * TAR_BLOCK_BYTES;
  }
  return files;
}
