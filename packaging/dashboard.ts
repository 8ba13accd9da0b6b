/**
 * Builds the dashboard's files from `server/ports/dashboard/` for
 * `server/ports/http/dashboard/files.ts`, and prints them as JSON.
 *
 * @module
 */

import type { DashboardFiles } from "../format/release/embedded_files.ts";
import { repositoryRoot } from "../tests/paths.ts";
import { runProgram } from "./run_program.ts";

const source = `${repositoryRoot}server/ports/dashboard`;

async function dashboardFiles(): Promise<DashboardFiles> {
  const folder = await Deno.makeTempDir({ prefix: "flowmq-dashboard-" });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  const args = ["bundle", "--quiet", "--platform=browser", "--minify", `--outdir=${folder}`];
  await runProgram(Deno.execPath(), [...args, `${source}/main.tsx`, `${source}/main.css`]);
  const [page, icon, script, style] = await Promise.all(
    [`${source}/page.html`, `${source}/icon.svg`, `${folder}/main.js`, `${folder}/main.css`]
      .map((path) => Deno.readTextFile(path)),
  ) as [string, string, string, string];
  return { "page.html": page, "icon.svg": icon, "main.js": script, "main.css": style };
}

if (import.meta.main) console.log(JSON.stringify(await dashboardFiles()));
