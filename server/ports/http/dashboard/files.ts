/**
 * The dashboard's static files, built from `server/ports/dashboard/`.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { gzipSync } from "node:zlib";
import type { Logger } from "../../../broker/mod.ts";
import { EmbeddedArtifact } from "../common/embedded_artifact.ts";
import type { DashboardFiles } from "../../../../format/release/embedded_files.ts";

/** A gzip-compressed file. All browsers accept gzip. */
export interface ServedFile {
  readonly type: string;
  readonly gzipped: Uint8Array<ArrayBuffer>;
  /** The ETag. */
  readonly tag: string;
}

const TYPES: { readonly [Name in keyof DashboardFiles]: string } = {
  "page.html": "text/html; charset=utf-8",
  "icon.svg": "image/svg+xml",
  "main.js": "text/javascript; charset=utf-8",
  "main.css": "text/css; charset=utf-8",
};

const packed = new EmbeddedArtifact<DashboardFiles>("$Dashboard$", "dashboard.ts");

let served: ReadonlyMap<string, ServedFile> | undefined;

/**
 * The files by name. They are compressed once, on first use.
 *
 * @throws {Error} If they cannot be built.
 */
export async function dashboardFiles(log: Logger): Promise<ReadonlyMap<string, ServedFile>> {
  if (served !== undefined) return served;
  const files = Object.entries(await packed.get(log)) as [keyof DashboardFiles, string][];
  return served = new Map(files.map(([name, text]) => {
    const gzipped = new Uint8Array(gzipSync(text, { level: 9 }));
    const tag = `"${createHash("sha256").update(text).digest("base64url").slice(0, 16)}"`;
    return [name, { type: TYPES[name], gzipped, tag }];
  }));
}
