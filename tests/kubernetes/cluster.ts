/**
 * A Kubernetes cluster of one machine, with real pods, Services and DNS. It runs only inside
 * `sandbox.sh`, which provides its network and stops its processes.
 *
 * @module
 */

import { generateKeyPairSync } from "node:crypto";
import { createAuthority, createCertificate } from "../../cli/node/certificates.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { Shell } from "../process/shell.ts";
import { PAUSE_IMAGE } from "./images.ts";

/** The machine's address on the pod network. */
export const MACHINE_ADDRESS = "10.244.0.1";
const POD_NETWORK = "10.244.0.0/24";
const SERVICE_NETWORK = "10.96.0.0/24";
const API_SERVICE_ADDRESS = "10.96.0.1";

/** Detects a step that hangs. */
export const stepSeconds = 600;

const POLL_MS = 1_000;

/** The programs that must be on the `PATH`. */
export const PROGRAMS: readonly string[] = [
  ...["containerd", "coredns", "ctr", "etcd", "helm", "iptables", "kube-apiserver"],
  ...["kube-controller-manager", "kube-proxy", "kube-scheduler", "kubectl", "kubelet", "runc"],
];

/** Other controllers would only use CPU time. */
const CONTROLLERS = [
  ...["cronjob", "disruption", "endpointslice", "garbagecollector", "job", "namespace"],
  ...["nodelifecycle", "persistentvolume-binder", "pv-protection", "pvc-protection"],
  ...["root-ca-cert-publisher", "serviceaccount", "statefulset"],
];

/** The configuration files of all components, by name. JSON is valid YAML. */
async function configuration(directory: string): Promise<Record<string, string | object>> {
  const authority = await createAuthority();
  const server = await createCertificate(authority, [MACHINE_ADDRESS, API_SERVICE_ADDRESS]);
  const token = crypto.randomUUID();
  return {
    "ca.crt": authority.cert,
    "server.crt": server.cert,
    "server.key": server.key,
    "accounts.key": generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey
      .export({ type: "pkcs1", format: "pem" }).toString(),
    "tokens.csv": `${token},admin,1,system:masters\n`,
    "kubeconfig": {
      apiVersion: "v1",
      kind: "Config",
      clusters: [{
        name: "test",
        cluster: {
          "server": `https://${MACHINE_ADDRESS}:6443`,
          "certificate-authority": `${directory}/ca.crt`,
        },
      }],
      users: [{ name: "admin", user: { token } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "admin" } }],
      "current-context": "test",
    },
    "containerd.toml": `
      version = 2
      root = "${directory}/containerd"
      state = "/run/containerd"
      disabled_plugins = ["io.containerd.internal.v1.opt"]
      grpc.address = "${directory}/containerd.sock"
      [plugins."io.containerd.grpc.v1.cri"]
      sandbox_image = "${PAUSE_IMAGE}"
      # Lowering a score needs CAP_SYS_RESOURCE.
      restrict_oom_score_adj = true
      disable_apparmor = true
      cni = { bin_dir = "/usr/lib/cni", conf_dir = "${directory}" }`,
    "pods.conflist": {
      cniVersion: "1.0.0",
      name: "pods",
      plugins: [{
        type: "bridge",
        bridge: "pods",
        isDefaultGateway: true,
        hairpinMode: true,
        ipam: { type: "host-local", subnet: POD_NETWORK },
      }],
    },
    "kubelet.yaml": {
      apiVersion: "kubelet.config.k8s.io/v1beta1",
      kind: "KubeletConfiguration",
      containerRuntimeEndpoint: `unix://${directory}/containerd.sock`,
      authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
      authorization: { mode: "AlwaysAllow" },
      clusterDNS: [MACHINE_ADDRESS],
      clusterDomain: "cluster.local",
      resolvConf: "",
      volumePluginDir: `${directory}/plugins`,
      // The machine is shared, so kubelet must neither tune it nor react to its other users.
      protectKernelDefaults: true,
      oomScoreAdj: 0,
      failSwapOn: false,
      failCgroupV1: false,
      evictionHard: { "memory.available": "0%" },
      imageGCHighThresholdPercent: 100,
      localStorageCapacityIsolation: false,
    },
    // As in most clusters, answers are cached for 30 seconds, also after a pod's address changes.
    "Corefile": `cluster.local {
      bind ${MACHINE_ADDRESS}
      kubernetes {
        kubeconfig ${directory}/kubeconfig test
        ttl 30
      }
      cache 30
    }`,
  };
}

/** The command line of each component, which runs in the directory of the configuration. */
const COMPONENTS = {
  etcd: "etcd --data-dir etcd",
  api: `kube-apiserver --etcd-servers http://localhost:2379 --advertise-address ${MACHINE_ADDRESS}
    --tls-cert-file server.crt --tls-private-key-file server.key --token-auth-file tokens.csv
    --authorization-mode RBAC --service-cluster-ip-range ${SERVICE_NETWORK}
    --service-account-issuer https://kubernetes.default.svc --service-account-key-file accounts.key
    --service-account-signing-key-file accounts.key --kubelet-preferred-address-types InternalIP`,
  containerd: "containerd --config containerd.toml",
  controllers: `kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0
    --root-ca-file ca.crt --flex-volume-plugin-dir plugins --controllers ${CONTROLLERS.join()}`,
  scheduler: "kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0",
  kubelet: `kubelet --kubeconfig kubeconfig --config kubelet.yaml --node-ip ${MACHINE_ADDRESS}`,
  // The zeros leave the machine's connection tracking as it is.
  proxy: `kube-proxy --kubeconfig kubeconfig --cluster-cidr ${POD_NETWORK} --oom-score-adj 0
    --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0
    --conntrack-tcp-timeout-close-wait 0`,
  dns: "coredns -conf Corefile",
} as const;

export class KubernetesCluster {
  readonly #directory: string;
  readonly #shell: Shell;

  private constructor(directory: string) {
    this.#directory = directory;
    this.#shell = Shell.withoutProgram(directory, {
      HOME: directory,
      KUBECONFIG: `${directory}/kubeconfig`,
      CONTAINERD_ADDRESS: `${directory}/containerd.sock`,
    });
  }

  /**
   * Starts the cluster, with its logs in `directory`.
   *
   * @param images The archive of all images that pods will use.
   */
  static async start(directory: string, images: string): Promise<KubernetesCluster> {
    for (const [name, content] of Object.entries(await configuration(directory))) {
      const text = typeof content === "string" ? content : JSON.stringify(content);
      await Deno.writeTextFile(`${directory}/${name}`, text, { mode: 0o600 });
    }
    const cluster = new KubernetesCluster(directory);
    const start = async (...names: (keyof typeof COMPONENTS)[]): Promise<void> => {
      for (const name of names) await cluster.startDaemon(name, COMPONENTS[name]);
    };
    await start("etcd", "api", "containerd");
    await cluster.retry("ctr version");
    await cluster.run(`ctr --namespace k8s.io images import ${images}`);
    await cluster.retry("kubectl get --raw /readyz");
    await start("controllers", "scheduler", "kubelet", "proxy", "dns");
    await cluster.retry("kubectl wait node machine --for condition=Ready");
    await cluster.retry("kubectl get serviceaccount default");
    return cluster;
  }

  /** Starts a program that runs until the sandbox ends, and logs to `NAME.log`. */
  async startDaemon(name: string, line: string): Promise<void> {
    await this.run(`${line.replaceAll("\n", " ")} >${name}.log 2>&1 &`);
  }

  /** Runs a command line that must succeed, in the cluster's directory. Returns its output. */
  async run(line: string): Promise<string> {
    return (await this.#shell.output(`set -eo pipefail; ${line}`, stepSeconds)).trim();
  }

  /** Repeats a command line until it succeeds. */
  async retry(line: string): Promise<string> {
    const endMs = performance.now() + stepSeconds * 1_000;
    for (;;) {
      try {
        return await this.run(line);
      } catch (error) {
        if (performance.now() > endMs) throw error;
      }
      await sleep(POLL_MS);
    }
  }

  /** Creates empty volumes, in place of a storage provisioner. */
  async addVolumes(count: number): Promise<void> {
    const items = Array.from({ length: count }, () => {
      const path = Deno.makeTempDirSync({ dir: this.#directory, prefix: "volume-" });
      const anyMachine = { key: "kubernetes.io/hostname", operator: "Exists" };
      return {
        apiVersion: "v1",
        kind: "PersistentVolume",
        metadata: { name: path.split("/").at(-1) },
        spec: {
          capacity: { storage: "20Gi" },
          accessModes: ["ReadWriteOnce"],
          local: { path },
          nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [anyMachine] }] } },
        },
      };
    });
    const list = JSON.stringify({ apiVersion: "v1", kind: "List", items });
    await this.run(`echo '${list}' | kubectl create -f -`);
  }
}
