/**
 * Test fixture: a real Prometheus.
 *
 * @module
 */

import { ownHost } from "./loopback.ts";
import { repositoryRoot } from "./paths.ts";

const folder = `${repositoryRoot}deploy/prometheus`;

export interface Series {
  readonly metric: Readonly<Record<string, string>>;
  readonly value: readonly [time: number, value: string];
}

export interface Prometheus extends AsyncDisposable {
  /** Returns the `data` of a response of its API. Throws for an error response. */
  get<T>(path: string): Promise<T>;
  query(query: string): Promise<Series[]>;
}

/**
 * Starts Prometheus with the configuration in deploy/, but with other targets, shorter
 * intervals and no TLS.
 *
 * @param token A cluster without users ignores it.
 * @param scrapeSeconds Is also the timeout of a scrape, after which the target's series are hidden.
 */
export async function startPrometheus(
  targets: readonly string[],
  token: string = "unused",
  scrapeSeconds: number = 1,
): Promise<Prometheus> {
  const directory = await Deno.makeTempDir({ prefix: "flowmq-prometheus-" });
  const settings = (await Deno.readTextFile(`${folder}/prometheus.yml`))
    .replaceAll(/^ +tls_config: .*\n/gm, "")
    .replaceAll("https", "http")
    .replaceAll("/etc/prometheus", directory)
    .replaceAll(/10\.0\.0\.(\d):7401/g, (_, node) => targets[node - 1]!)
    .replace(
      /scrape_interval: .*/,
      `scrape_interval: ${scrapeSeconds}s\n  evaluation_interval: 1s`,
    );
  await Deno.writeTextFile(`${directory}/flowmq-token`, token);
  await Deno.writeTextFile(`${directory}/prometheus.yml`, settings);
  await Deno.copyFile(`${folder}/alerts.yml`, `${directory}/alerts.yml`);
  const address = `${ownHost()}:9090`;
  const child = new Deno.Command("prometheus", {
    args: [
      `--config.file=${directory}/prometheus.yml`,
      `--storage.tsdb.path=${directory}/data`,
      `--web.listen-address=${address}`,
    ],
    stdout: "null",
    stderr: "null",
  }).spawn();
  async function get<T>(path: string): Promise<T> {
    const response = await fetch(`http://${address}/api/v1/${path}`);
    const text = await response.text();
    if (!response.ok) throw new Error(`Prometheus returned ${response.status}: ${text}`);
    return JSON.parse(text).data;
  }
  return {
    get,
    query: async (query) =>
      (await get<{ result: Series[] }>(`query?query=${encodeURIComponent(query)}`)).result,
    async [Symbol.asyncDispose](): Promise<void> {
      child.kill();
      await child.status;
      await Deno.remove(directory, { recursive: true });
    },
  };
}
