/**
 * The programs and privileges that suites need, and how to install the programs.
 *
 * @module
 */

import { repositoryRoot } from "../paths.ts";
import { succeeds } from "../process/client_programs.ts";

interface Requirement {
  /** A command line that succeeds if the requirement is met. */
  readonly probe: string;
  readonly debian?: string;
  readonly conda?: string;
}

/** Programs from conda-forge are installed here. The gate appends its `bin` to the `PATH`. */
export const CONDA_PREFIX = `${repositoryRoot}dist/tools`;

function onPath(programs: string): string {
  return programs.split(" ").map((program) => `command -v ${program}`).join(" && ");
}

function program(name: string, debian: string = name): Requirement {
  return { probe: onPath(name), debian };
}

function packages(debian: string): Requirement {
  const isInstalled = (name: string): string => `dpkg --status ${name} | grep -q 'ok installed'`;
  return { probe: debian.split(" ").map(isInstalled).join(" && "), debian };
}

/** Succeeds if the variable replaces `deno compile`, or if `deno compile` can find its runtime. */
function canCompile(variable: string): string {
  return `test -n "$${variable}$DENORT_BIN" || ` +
    "curl --fail --max-time 20 https://dl.deno.land/release-latest.txt";
}

const REQUIREMENTS = {
  "root": { probe: 'test "$(id -u)" = 0' },
  "cgroup v1": { probe: "test -d /sys/fs/cgroup/memory" },
  "a compile command": { probe: canCompile("FLOWMQ_COMPILE_COMMAND") },
  "a runtime for deno compile": { probe: canCompile("FLOWMQ_STANDALONE_COMMAND") },
  "micromamba": { probe: onPath("micromamba") },
  "FLOWMQ_TEST_DATA": { probe: 'test -n "$FLOWMQ_TEST_DATA"' },
  "FLOWMQ_FLOWER_SOURCE": { probe: 'test -n "$FLOWMQ_FLOWER_SOURCE"' },
  "chromium": { probe: 'command -v "${CHROMIUM:-chromium}"', debian: "chromium" },
  "fish": program("fish"),
  "gcc": program("gcc", "gcc libc6-dev"),
  "haproxy": program("haproxy"),
  "ip": program("ip", "iproute2"),
  "jq": program("jq"),
  "mkfs.ext4": program("mkfs.ext4", "e2fsprogs"),
  "nginx": program("nginx"),
  "postgresql": { probe: 'test -x "$(pg_config --bindir)/initdb"', debian: "postgresql" },
  "prometheus": program("prometheus promtool", "prometheus"),
  "rabbitmq-server": packages("rabbitmq-server"),
  "strace": program("strace"),
  "systemd-analyze": program("systemd-analyze", "systemd"),
  "zsh": program("zsh"),
  "Debian's SQS clients": packages(
    "python3-boto3 awscli php-cli php-async-aws-sqs ruby ruby-aws-sdk",
  ),
  "Debian's AMQP clients": packages(
    "ruby-bunny php-cli php8.2-amqp php-symfony-amqp-messenger golang-go " +
      "golang-github-rabbitmq-amqp091-go-dev librabbitmq-client-java default-jdk-headless",
  ),
  "containerd": packages("containerd containernetworking-plugins debootstrap iptables runc"),
  "kubernetes": {
    probe: onPath("coredns etcd rclone kubectl helm kubelet kube-apiserver"),
    conda: "coredns etcd rclone kubernetes-client kubernetes-helm kubernetes-node " +
      "kubernetes-server",
  },
} satisfies Record<string, Requirement>;

export type RequirementName = keyof typeof REQUIREMENTS;

export function missing(names: readonly RequirementName[] = []): RequirementName[] {
  return [...new Set(names)].filter((name) => !succeeds(REQUIREMENTS[name].probe));
}

/** The command lines that install the missing programs. */
export function installCommands(names: readonly RequirementName[]): string[] {
  const absent = missing(names).map((name): Requirement => REQUIREMENTS[name]);
  const debian = absent.flatMap((one) => one.debian ?? []).join(" ");
  const conda = absent.flatMap((one) => one.conda ?? []).join(" ");
  return [
    debian && `apt-get update && apt-get install -y --no-install-recommends ${debian}`,
    conda && `micromamba create --yes --quiet --prefix '${CONDA_PREFIX}' -c conda-forge ${conda}`,
  ].filter((line) => line !== "");
}
