/**
 * `deno task manifest`: generates `deploy/kubernetes/flowmq.yaml` from the Helm chart. Needs
 * `helm`.
 *
 * The manifest records a hash of its sources and its own text, so that a test can check it without
 * Helm.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { repositoryRoot } from "../tests/paths.ts";
import { runProgram } from "./run_program.ts";

export const chartPath: string = `${repositoryRoot}deploy/helm/flowmq`;
export const manifestPath: string = `${repositoryRoot}deploy/kubernetes/flowmq.yaml`;

/**
 * The chart's copies of other files. A link would break a chart that is copied or checked out on
 * Windows.
 */
export const CHART_COPIES: readonly (readonly [original: string, copy: string])[] = [
  "prometheus/alerts.yml",
  "backup/backup-to-s3.sh",
].map((path) => [`${repositoryRoot}deploy/${path}`, `${chartPath}/files/${path.split("/")[1]}`]);

const TEMPLATES = ["services", "disruption-budget", "rbac", "scripts", "statefulset"]
  .map((name) => `templates/${name}.yaml`);

const SOURCES = [
  ...["Chart.yaml", "values.yaml", "templates/_helpers.tpl"],
  ...["secure", "start", "stop"].map((name) => `files/${name}.sh`),
  ...TEMPLATES,
];

const HEADER = `\
# A FlowMQ cluster that grows and shrinks with its replica count. Requires Kubernetes 1.27 or later.
# See docs/operations/kubernetes.md. Fill in your image, and for the first start run:
#
#   kubectl create configmap flowmq-bootstrap --from-literal allow=true
#   kubectl apply -f flowmq.yaml
#   kubectl wait statefulset flowmq --for jsonpath='{.status.readyReplicas}'=3 --timeout 10m
#   kubectl delete configmap flowmq-bootstrap
#
# The pods create the Secret flowmq-secure, with the CA certificate (ca.pem) and the first admin token:
#
#   kubectl exec flowmq-0 -- cat /secure/admin.token
#
# Clients in the same namespace connect with TLS to flowmq-client:7400, or to port 7401 for HTTP and SQS.
# For RabbitMQ clients, set FLOWMQ_AMQP to 0.0.0.0:5671, and add that port to the Service flowmq-client.
`;

/** Returns the manifest for the rendered templates. */
export function manifestOf(rendered: string): string {
  const hash = createHash("sha256").update(rendered);
  for (const name of SOURCES) hash.update(Deno.readFileSync(`${chartPath}/${name}`));
  const checksum = hash.digest("hex").slice(0, 16);
  return `${HEADER}#\n# Generated from deploy/helm/flowmq by \`deno task manifest\` (${checksum}).\n${rendered}`;
}

/** Renders the chart with its defaults. The operator creates the bootstrap ConfigMap. */
export async function renderChart(): Promise<string> {
  const only = TEMPLATES.map((name) => `--show-only=${name}`);
  const text = await runProgram("helm", ["template", "flowmq", chartPath, ...only]);
  return `${
    text.replaceAll(/^# Source: .*\n/gm, "").replaceAll(
      / +$|\n+(?=\n---)/gm,
      "",
    ).trim()
  }\n`;
}

if (import.meta.main) {
  for (const [original, copy] of CHART_COPIES) await Deno.copyFile(original, copy);
  await Deno.writeTextFile(manifestPath, manifestOf(await renderChart()));
}
