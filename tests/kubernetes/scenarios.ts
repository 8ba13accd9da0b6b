/**
 * The Kubernetes tests. Each installs FlowMQ in a namespace of its own, and operates it under load.
 *
 * @module
 */

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { makeToken } from "../../client/basics.ts";
import { connect } from "../../mod.ts";
import { chartPath, manifestOf, manifestPath, renderChart } from "../../packaging/manifest.ts";
import { FEATURE_LEVEL } from "../../server/queue/mod.ts";
import { repositoryRoot } from "../paths.ts";
import { latestRelease } from "../released/released_version.ts";
import { until } from "../waiting.ts";
import { type KubernetesCluster, MACHINE_ADDRESS } from "./cluster.ts";
import { IMAGE_REPOSITORY, RCLONE_IMAGE } from "./images.ts";
import { BACKLOG_MESSAGES, Installation } from "./installation.ts";
import { Load } from "./load.ts";

const flowmq = `${repositoryRoot}dist/flowmq`;

/** Five pods must fit on a machine with two cores. */
const baseValues = {
  image: { repository: IMAGE_REPOSITORY, tag: "current" },
  resources: { requests: { cpu: "100m", memory: "256Mi" }, limits: { memory: "1Gi" } },
};

/** Creates a cluster's certificates and secrets, and returns the folder with the nodes' files. */
async function secure(mq: Installation): Promise<string> {
  const { cluster, name, namespace, host } = mq;
  const pods = `*.${name}.${namespace}.svc`;
  await cluster.run(`${flowmq} secure init --nodes '${pods}+${host}' --out ${namespace}-secure`);
  mq.access = {
    token: await cluster.run(`cat ${namespace}-secure/admin.token`),
    tls: { caCerts: [await cluster.run(`cat ${namespace}-secure/ca.pem`)] },
  };
  return `${namespace}-secure/${pods}`;
}

function createSecret(mq: Installation, name: string, data: object): Promise<string> {
  const literals = Object.entries(data).map(([key, value]) => `--from-literal ${key}=${value}`);
  return mq.kubectl(`create secret generic ${name} ${literals.join(" ")}`);
}

/** Starts an S3 server, and returns the variables with which rclone reaches it as `s3:`. */
async function startS3(cluster: KubernetesCluster): Promise<object> {
  await cluster.run("mkdir -p s3/bucket");
  await cluster.startDaemon(
    "s3",
    `rclone serve s3 s3 --addr ${MACHINE_ADDRESS}:9000 --auth-key backups,secret`,
  );
  return {
    RCLONE_CONFIG_S3_TYPE: "s3",
    RCLONE_CONFIG_S3_PROVIDER: "Rclone",
    RCLONE_CONFIG_S3_ENDPOINT: `http://${MACHINE_ADDRESS}:9000`,
    RCLONE_CONFIG_S3_ACCESS_KEY_ID: "backups",
    RCLONE_CONFIG_S3_SECRET_ACCESS_KEY: "secret",
  };
}

async function allowsBootstrap(mq: Installation): Promise<boolean> {
  const allow = await mq.kubectl(`get configmap ${mq.name}-bootstrap -o jsonpath='{.data.allow}'`);
  return allow.trim() === "true";
}

/** The rendered files, without pods. */
async function templates(cluster: KubernetesCluster): Promise<void> {
  assertEquals(await Deno.readTextFile(manifestPath), manifestOf(await renderChart()));
  await cluster.run(`helm lint --strict ${chartPath}`);
  const render = (values: string): Promise<string> =>
    cluster.run(`helm template mq ${chartPath} --namespace shop --set ${values}`);
  await assertRejects(() => render("replica=5"), Error, "replica");
  // A Secret that exists early, or after a rollback, must not enable TLS.
  assertEquals((await render("tls.enabled=false")).includes("mq-flowmq-secure"), false);
  const open = (values: string): Promise<string> => render(`tls.enabled=false,${values}`);
  await assertRejects(() => open("tls.secretName=mine"), Error, "tls.enabled is false");
  assertEquals((await render("bootstrap=false")).includes("resources: [secrets]"), false);
  await assertRejects(() => open("backup.enabled=true"), Error, "backup.destination is empty");
  await assertRejects(() => open("definitions.content.users[0].name=a"), Error, "have users");
  const monitoring = await render("monitoring.enabled=true,monitoring.token.secretName=tokens");
  assertMatch(monitoring, /targetLabel: job, replacement: "shop\/mq-flowmq"/);
  assertEquals(new Set(monitoring.match(/job="[^"]*"/g)), new Set(['job="shop/mq-flowmq"']));
}

/** The manual's edit of the manifest for a cluster without TLS, as a sed script. */
const STAY_OPEN = /^sed '(.+)' flowmq.yaml/m.exec(
  Deno.readTextFileSync(`${repositoryRoot}docs/operations/kubernetes.md`),
)![1]!;

/** A sed script that adds the variable below `FLOWMQ_SECURE_DIR`. */
const ADD_INSECURE =
  '/name: FLOWMQ_SECURE_DIR/ { p; s/SECURE_DIR, value: .secure/INSECURE, value: "true"/; }';

function apply(mq: Installation, path: string, tag: string, edit = ""): Promise<string> {
  const image = `s|ghcr.io/OWNER/NAME:.*|${IMAGE_REPOSITORY}:${tag}|`;
  return mq.kubectl(`apply -f <(sed '${image}; ${edit}' ${path})`);
}

/** Reads the credentials that the pods have created. */
async function useCreatedSecret(mq: Installation): Promise<string> {
  const read = (name: string): Promise<string> =>
    mq.kubectl(`exec ${mq.name}-0 -- cat /secure/${name}`);
  await mq.kubectl(`rollout status statefulset ${mq.name}`);
  const ca = await read("ca.pem");
  mq.access = { token: await read("admin.token"), tls: { caCerts: [ca] } };
  return ca;
}

/** Fails unless the cluster serves its admin, rejects other clients, and has logged no secret. */
async function assertSecured(mq: Installation): Promise<void> {
  await useCreatedSecret(mq);
  await mq.settled(3);
  const { token, tls } = mq.access;
  await assertRejects(() => connect(mq.host, { connectTimeoutMs: 2_000 }));
  await assertRejects(() => connect(mq.host, { tls: tls! }), Error, "token");
  const logs = await mq.kubectl(`logs --all-containers --tail=-1 -l app=${mq.name}`);
  assertMatch(logs, /first admin token is in the Secret flowmq-secure/);
  const peerSecret = await mq.kubectl(`exec ${mq.name}-0 -- cat /secure/peer.secret`);
  assertEquals([token!, peerSecret, "PRIVATE KEY"].filter((one) => logs.includes(one)), []);
}

/** The chart and the manifest with their defaults, which secure a new cluster. */
async function defaults(cluster: KubernetesCluster): Promise<void> {
  const mq = await Installation.prepare(cluster, "defaults", "flowmq");
  await cluster.run(`echo '${JSON.stringify(baseValues)}' >defaults.yaml`);
  const install = `upgrade flowmq ${chartPath} --install -f defaults.yaml`;
  const startMs = performance.now();
  assertMatch(await mq.helm(`${install} --wait --timeout 5m`), /cat \/secure\/admin.token/);
  console.log(`  the chart is ready after ${Math.round((performance.now() - startMs) / 1_000)} s`);
  await assertSecured(mq);
  await mq.helm(install);
  assertEquals((await mq.kubectl("get role flowmq --output yaml")).includes("secrets"), false);
  await mq.remove();

  const plain = await Installation.prepare(cluster, "plain-defaults", "flowmq");
  await plain.kubectl("create configmap flowmq-bootstrap --from-literal allow=true");
  await apply(plain, manifestPath, "current");
  await assertSecured(plain);
  await plain.remove();
  console.log("  the chart and the manifest are secured");

  const open = await Installation.prepare(cluster, "open", "flowmq");
  await open.helm(`${install} --set tls.enabled=false,replicas=1`);
  await open.settled(1);
  await assertRejects(() => open.helm(install), Error, "would be locked out");
  await open.remove();
  console.log("  an open release refuses the defaults");
}

/** The open manifest of the last release, upgraded and secured with `kubectl apply`. */
async function manifest(cluster: KubernetesCluster): Promise<void> {
  const mq = await Installation.prepare(cluster, "plain", "flowmq");
  await mq.kubectl("create configmap flowmq-bootstrap --from-literal allow=true");
  await apply(mq, `${latestRelease.root}deploy/kubernetes/flowmq.yaml`, "released");
  await mq.settled(3);
  await mq.kubectl("delete configmap flowmq-bootstrap");
  await mq.fillBacklog();
  const folder = await secure(mq);
  const secured = mq.access;
  // An open cluster ignores the token.
  mq.access = { token: secured.token! };
  const load = await Load.start(mq.host, mq.access);
  await load.step("the first upgraded pod refuses to lock the clients out", async () => {
    await apply(mq, manifestPath, "current");
    await cluster.retry("kubectl --namespace plain logs flowmq-2 | grep clusters-without-tls");
    assertEquals(await mq.kubectl("get secrets --output name"), "");
  });
  await load.step(`rolling upgrade from ${latestRelease.version}`, async () => {
    await apply(mq, manifestPath, "current", STAY_OPEN);
    await mq.kubectl("delete pod flowmq-2");
    await mq.settled(3);
    await mq.withClient((client) =>
      until("the upgrade is finalized", async () => {
        const { shards } = await client.cluster.nodeStatus();
        return shards.every(({ featureLevel }) => featureLevel === FEATURE_LEVEL);
      })
    );
  });
  await load.step("add TLS and authentication", async () => {
    await mq.kubectl(`create secret generic flowmq-secure --from-file '${folder}'`);
    await apply(mq, manifestPath, "current", ADD_INSECURE);
    await mq.settled(3);
  });
  await load.finish();
  mq.access = secured;
  await apply(mq, manifestPath, "current");
  await mq.settled(3);
  await assertRejects(() => connect(mq.host, { token: secured.token!, connectTimeoutMs: 2_000 }));
  await mq.checkBacklog();
  await mq.remove();
}

/** The chart as a subchart, with TLS, AMQP, definitions and backups. */
async function chart(cluster: KubernetesCluster): Promise<void> {
  const mq = await Installation.prepare(cluster, "shop", "shop-flowmq");
  await cluster.run("kubectl label namespace shop pod-security.kubernetes.io/enforce=restricted");
  const tokens = { app: makeToken(), backup: makeToken() };
  await createSecret(mq, "tokens", tokens);
  await createSecret(mq, "rclone", await startS3(cluster));
  const user = (name: string, allow: string[]): object => {
    return { name, allow, tokens: [{ secret: { file: `/secrets/${name}` } }] };
  };
  const values = {
    ...baseValues,
    amqp: { enabled: true, plaintext: true },
    definitions: {
      secretName: "tokens",
      content: {
        queues: [{ name: "work" }, { name: "amqp" }, { name: "backlog", maxMessages: 1_000_000 }],
        users: [user("app", ["publish", "consume"]), user("backup", ["backup"])],
      },
    },
    backup: {
      enabled: true,
      schedule: "0 0 29 2 *",
      destination: "s3:bucket/flowmq",
      rcloneSecretName: "rclone",
      rcloneImage: RCLONE_IMAGE,
      token: { secretName: "tokens", key: "backup" },
    },
  };
  const dependencies = [{ name: "flowmq", version: "*", repository: `file://${chartPath}` }];
  const parent = { apiVersion: "v2", name: "shop", version: "1.0.0", dependencies };
  await cluster.run(`mkdir shop
    echo '${JSON.stringify(parent)}' >shop/Chart.yaml
    echo '${JSON.stringify({ flowmq: values })}' >shop/values.yaml
    helm dependency update shop`);
  const upgrade = async (replicas: number, more = ""): Promise<void> => {
    await mq.helm(
      `upgrade shop shop --install --wait --timeout 9m --set flowmq.replicas=${replicas} ${more}`,
    );
    await useCreatedSecret(mq);
    await mq.settled(replicas);
  };

  await upgrade(3);
  await mq.fillBacklog();
  const login = `app:${tokens.app}@${mq.host}`;
  const load = await Load.start(
    mq.host,
    { ...mq.access, token: tokens.app },
    {
      publisherUrl: `amqps://${login}:5671?heartbeat=10`,
      consumerUrl: `amqp://${login}:5672?heartbeat=10`,
      ca: await useCreatedSecret(mq),
    },
  );
  await load.step("backup", async () => {
    await mq.kubectl("create job backup --from cronjob/shop-flowmq-backup");
    await mq.kubectl("wait job backup --for condition=Complete --timeout 5m");
    const contents = await cluster.run(`${flowmq} backup check s3/bucket/flowmq/*.backup`);
    assertMatch(contents.replaceAll(",", ""), new RegExp(`backlog .*\\b${BACKLOG_MESSAGES}\\b`));
  });
  assertEquals(await allowsBootstrap(mq), true);
  await load.step("scale from 3 to 5", () => upgrade(5));
  assertEquals(await allowsBootstrap(mq), false);
  await load.step("scale from 5 to 3", () => upgrade(3));
  await load.step("scale to 5 with the leftover volumes", () => upgrade(5));
  await load.step("scale to 3 during a rolling update", () => {
    return upgrade(3, "--set flowmq.image.tag=next");
  });
  for (const role of ["follower", "leader"] as const) {
    for (const flags of ["", " --force --grace-period=0"]) {
      await load.step(`delete the ${role}'s pod${flags}`, async () => {
        await mq.kubectl(`delete pod ${(await mq.roles())[role]}${flags}`);
        await mq.settled(3);
      });
    }
  }
  await load.step("kill the leader's container", async () => {
    const pod = (await mq.roles()).leader;
    const status = "{.status.containerStatuses[0]";
    const url = await mq.kubectl(`get pod ${pod} -o jsonpath='${status}.containerID}'`);
    await cluster.run(`ctr --namespace k8s.io tasks kill --signal KILL ${url.split("/").at(-1)}`);
    await mq.kubectl(
      `wait pod ${pod} --for jsonpath='${status}.lastState.terminated.exitCode}'=137`,
    );
    await mq.settled(3);
  });
  await load.step("delete the leader's pod and volume", async () => {
    const pod = (await mq.roles()).leader;
    await mq.kubectl(`delete pvc/data-${pod} pod/${pod}`);
    await mq.settled(3);
  });
  await load.finish();

  const misspelled = "--set flowmq.definitions.content.queus[0].name=a --set flowmq.image.tag=next";
  await assertRejects(() => upgrade(3, misspelled), Error, "hooks failed");
  assertMatch(
    await mq.kubectl("logs job/shop-flowmq-definitions"),
    /definitions.yaml:\d+: .*queus/,
  );

  await mq.helm("uninstall shop --wait");
  await mq.stopped();
  await upgrade(
    3,
    "--set flowmq.definitions.hook=false,flowmq.definitions.prune=true --wait-for-jobs " +
      `--set-json 'flowmq.definitions.content.topics=[{ "name": "events" }]'`,
  );
  assertMatch(await mq.kubectl("exec shop-flowmq-0 -- flowmq topic ls"), /events/);
  console.log("  uninstalled and installed again");
  await mq.checkBacklog();
  await assertRejects(() => connect(mq.host, { ...mq.access, token: makeToken() }));
  await mq.remove();
}

/** A cluster that starts with one node, and with certificates in cert-manager's format. */
async function single(cluster: KubernetesCluster): Promise<void> {
  const mq = await Installation.prepare(cluster, "single", "flowmq");
  const folder = `'${await secure(mq)}'`;
  await mq.kubectl(
    `create secret generic certificate --type kubernetes.io/tls --from-file ca.crt=${folder}/ca.pem ` +
      `--from-file tls.crt=${folder}/node.pem --from-file tls.key=${folder}/node.key`,
  );
  await mq.kubectl(
    `create secret generic secrets --from-file ${folder}/peer.secret --from-file ${folder}/admin.token`,
  );
  const tls = { enabled: true, secretName: "secrets", certificateSecretName: "certificate" };
  await cluster.run(`echo '${JSON.stringify({ ...baseValues, tls })}' >single.yaml`);
  const upgrade = async (replicas: number, more = ""): Promise<void> => {
    await mq.helm(
      `upgrade flowmq ${chartPath} --install -f single.yaml --set replicas=${replicas} --force-conflicts ${more}`,
    );
    if (replicas > 0) await mq.settled(replicas);
  };
  await upgrade(1);
  await mq.fillBacklog();
  const load = await Load.start(mq.host, mq.access);
  await load.step("scale from 1 to 3 without Helm", async () => {
    await mq.kubectl("scale statefulset flowmq --replicas 3");
    await mq.settled(3);
  });
  assertEquals(await allowsBootstrap(mq), true);
  await load.step("replace the first volume while bootstrapping is allowed", async () => {
    await mq.kubectl("delete pvc/data-flowmq-0 pod/flowmq-0");
    await mq.settled(3);
  });
  await load.step("scale from 3 to 1 with a new image", () => upgrade(1, "--set image.tag=next"));
  await load.finish();
  await mq.helm("rollback flowmq 1");
  assertEquals(await allowsBootstrap(mq), false);
  await assertRejects(
    () => mq.helm(`upgrade flowmq ${chartPath} --set replicas=1,tls.enabled=false`),
    Error,
    "uses TLS",
  );
  await upgrade(0);
  await mq.stopped();
  await upgrade(1);
  console.log("  scaled to 0 and back");
  await mq.helm("uninstall flowmq");
  await mq.stopped();
  await mq.kubectl("delete pvc data-flowmq-1 data-flowmq-2");
  await upgrade(3);
  console.log("  uninstalled, and installed again with 3 pods");
  await mq.checkBacklog();
  await mq.remove();
}

export const scenarios: Readonly<Record<string, (cluster: KubernetesCluster) => Promise<void>>> = {
  templates,
  defaults,
  manifest,
  chart,
  single,
};
