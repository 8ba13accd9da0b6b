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
  ...["Chart.yaml", "values.yaml", "files/start.sh", "files/stop.sh", "templates/_helpers.tpl"],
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
# Clients in the same namespace connect to flowmq-client:7400, or to port 7401 for HTTP and SQS.
# For RabbitMQ clients, set FLOWMQ_AMQP to 0.0.0.0:5672, and add that port to the Service flowmq-client.
#
# By default there is no authentication. To enable it and TLS, set \`scheme: HTTPS\` in the three probes, and run this
# before the first start, with your namespace in place of \`default\`:
#
#   flowmq secure init --nodes '*.flowmq.default.svc+flowmq+flowmq-client+flowmq-client.default.svc+flowmq-client.default.svc.cluster.local'
#   kubectl create secret generic flowmq-secure --from-file 'flowmq-secure/*.flowmq.default.svc'
`;

/** The manifest has no values, so there the Secret's existence enables TLS. */
const SECURE_VOLUME = [
  "emptyDir: {}",
  "# 288 is 0440: for the group of the node.\n          " +
  "secret: { secretName: flowmq-secure, optional: true, defaultMode: 288 }",
] as const;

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
    text.replace(...SECURE_VOLUME).replaceAll(/^# Source: .*\n/gm, "").replaceAll(
      / +$|\n+(?=\n---)/gm,
      "",
    ).trim()
  }\n`;
}

if (import.meta.main) {
  for (const [original, copy] of CHART_COPIES) await Deno.copyFile(original, copy);
  await Deno.writeTextFile(manifestPath, manifestOf(await renderChart()));
}
