/**
 * Reads and writes `cluster.json`, in which `flowmq dev --data` saves its shard count and ports.
 * They must survive a restart, because the data is tied to these members and other programs use the
 * ports.
 *
 * @module
 */

import { type InputLimit, readFileWithin } from "../terminal/bounded_input.ts";
import { CommandError } from "../terminal/failures.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { exists } from "../terminal/paths.ts";
import type { NodePorts } from "./ports.ts";

export interface DevLayout {
  readonly version: 1;
  readonly shards: number;
  /** One entry per node. */
  readonly ports: readonly NodePorts[];
}

const LAYOUT_LIMIT: InputLimit = {
  bytesMax: 64 * 1024,
  kind: "a flowmq dev layout file",
  fix: "choose another directory with --data",
};

export function layoutPath(directory: string): string {
  return `${directory}/cluster.json`;
}

function isPorts(value: unknown): value is NodePorts {
  const { client, peer } = (value ?? {}) as Partial<NodePorts>;
  return [client, peer].every((port) => Number.isInteger(port) && port! > 0 && port! <= 65_535);
}

/** Returns the saved layout, or `undefined` if there is none. */
export function readLayout(directory: string): DevLayout | undefined {
  const path = layoutPath(directory);
  if (!exists(path)) return undefined;
  const text = new TextDecoder().decode(readFileWithin(path, LAYOUT_LIMIT));
  try {
    const layout = JSON.parse(text) as Partial<DevLayout>;
    const { version, shards, ports } = layout;
    if (version === 1 && Number.isInteger(shards) && ports?.length && ports.every(isPorts)) {
      return layout as DevLayout;
    }
  } catch {
    // Invalid JSON is reported below.
  }
  throw new CommandError(
    `${path} is not a valid flowmq dev layout file: choose another directory with --data, or ` +
      "restore the file",
    ExitCode.dataDirectory,
  );
}

/** Writes the layout atomically, creating the directory if needed. */
export async function writeLayout(directory: string, layout: DevLayout): Promise<void> {
  await Deno.mkdir(directory, { recursive: true });
  const path = layoutPath(directory);
  await Deno.writeTextFile(`${path}.new`, JSON.stringify(layout, null, 2) + "\n");
  await Deno.rename(`${path}.new`, path);
}
