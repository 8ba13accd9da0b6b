/**
 * Requests to the Kubernetes API from inside a pod.
 *
 * @module
 */

import { pathFlag } from "../../flags/flags.ts";
import { readFile } from "../../node/secret_file.ts";
import { type InputLimit, readStreamWithin } from "../../terminal/bounded_input.ts";
import type { Terminal } from "../../terminal/terminal.ts";

/** Kubernetes stores no object of more than 1.5 MiB. */
const RESPONSE_LIMIT: InputLimit = {
  bytesMax: 4 * 1024 * 1024,
  kind: "a response of Kubernetes",
  fix: "check KUBERNETES_SERVICE_HOST",
};

const TIMEOUT_MS = 10_000;

export const serviceAccountFlag = pathFlag({
  valueName: "DIR",
  help: "The service account directory, with the credentials for the Kubernetes API.",
  default: "/var/run/secrets/kubernetes.io/serviceaccount",
});

export interface KubernetesApi {
  /** The pod's namespace. */
  readonly namespace: string;
  /**
   * Sends a GET, or a POST if there is a body. Returns the response body, or `undefined` for the
   * status `tolerated`. Throws for any other error status.
   */
  request(path: string, tolerated: number, body?: object): Promise<unknown>;
}

export function kubernetesApi(serviceAccount: string, terminal: Terminal): KubernetesApi {
  const read = (name: string): string => readFile(`${serviceAccount}/${name}`).trim();
  const [host = "", port = ""] = ["HOST", "PORT"].map((name) =>
    terminal.environment(`KUBERNETES_SERVICE_${name}`)
  );
  const origin = `https://${host.includes(":") ? `[${host}]` : host}:${port}`;
  return {
    namespace: read("namespace"),
    async request(path, tolerated, body) {
      using client = Deno.createHttpClient({ caCerts: [read("ca.crt")] });
      const response = await fetch(`${origin}${path}`, {
        client,
        headers: { authorization: `Bearer ${read("token")}`, "content-type": "application/json" },
        signal: AbortSignal.timeout(TIMEOUT_MS),
        ...(body && { method: "POST", body: JSON.stringify(body) }),
      });
      const bytes = await readStreamWithin(response.body, origin + path, RESPONSE_LIMIT);
      const text = new TextDecoder().decode(bytes);
      if (response.status === tolerated) return undefined;
      if (!response.ok) throw new Error(`${response.status} ${text.slice(0, 200)}`);
      return JSON.parse(text);
    },
  };
}
