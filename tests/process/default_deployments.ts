/**
 * Each way to deploy FlowMQ, read from the files that we ship. Only their paths and addresses are
 * replaced. See `closed_by_default.ts`.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { parse, parseAll } from "@std/yaml";
import { makeSharedFolder } from "../../cli/node/secure_folder.ts";
import { repositoryRoot } from "../paths.ts";

export interface Site {
  /** Takes the place of `/`. */
  readonly root: string;
  /** The path of the program under test. */
  readonly flowmq: string;
  /** The address of each machine. */
  readonly hosts: readonly string[];
  /** Runs a command line that must succeed, in `root`. */
  run(line: string): Promise<string>;
}

export interface Deployment {
  /** The command line of each node. */
  readonly nodes: readonly string[];
  /** The name by which clients reach each node. */
  readonly names: readonly string[];
  /** The folder with the first admin token and the CA certificate. */
  readonly secure: string;
}

function read(path: string): string {
  return Deno.readTextFileSync(`${repositoryRoot}${path}`);
}

function relocate(text: string, root: string, flowmq: string): string {
  return text.replaceAll(/(?<![\w/])\/(data|secure|etc\/flowmq|var\/lib\/flowmq)\b/g, `${root}/$1`)
    .replaceAll("/usr/bin/flowmq", flowmq);
}

function dockerSetting(name: string): string {
  return new RegExp(`^${name} (.*)`, "m").exec(read("packaging/Dockerfile"))![1]!;
}

/** Returns the command line of a container of the image. */
async function container(
  { root, flowmq, run }: Site,
  variables: readonly string[],
  command: string,
): Promise<string> {
  await Deno.mkdir(`${root}/bin`, { recursive: true });
  await Deno.writeTextFile(
    `${root}/script`,
    relocate(read("packaging/container.sh"), root, flowmq),
  );
  await run("install script bin/flowmq; mkdir data");
  const environment = relocate([dockerSetting("ENV"), ...variables].join(" "), root, flowmq);
  return `env PATH="${root}/bin:$PATH" ${environment} ${command}`;
}

async function image(site: Site): Promise<Deployment> {
  const words = ["ENTRYPOINT", "CMD"].flatMap((name) => JSON.parse(dockerSetting(name)));
  const nodes = [await container(site, [], words.join(" "))];
  return { nodes, names: ["flowmq"], secure: `${site.root}/data/secure` };
}

function compose(site: Site): Promise<Deployment> {
  const { services } = parse(read("deploy/compose.yaml")) as { services: Record<string, object> };
  // Any other key, such as `environment` or `command`, could change the node's settings.
  assertEquals(Object.values(services).map(Object.keys), [[
    "image",
    "restart",
    "ports",
    "volumes",
  ]]);
  return image(site);
}

interface KubernetesObject {
  readonly kind: string;
  readonly data: Readonly<Record<string, string>>;
  readonly spec: {
    template: { spec: { containers: [{ env: { name: string; value?: string }[] }] } };
  };
}

/** The manifest is the chart with its defaults. `tests/kubernetes/` runs the init container. */
async function kubernetes(site: Site): Promise<Deployment> {
  const objects = parseAll(read("deploy/kubernetes/flowmq.yaml")) as unknown as KubernetesObject[];
  const find = (kind: string): KubernetesObject => objects.find((one) => one.kind === kind)!;
  const fixed = find("StatefulSet").spec.template.spec.containers[0].env
    .flatMap(({ name, value }) => value === undefined ? [] : `${name}=${value}`);
  await makeSharedFolder(`${site.root}/secure`, ["*.flowmq.default.svc"]);
  const nodes = await Promise.all([0, 1, 2].map(async (ordinal) => {
    const root = `${site.root}/pod-${ordinal}`;
    const pod = [`POD_NAME=flowmq-${ordinal}`, "POD_NAMESPACE=default", "ALLOW_BOOTSTRAP=true"];
    const run = (line: string): Promise<string> => site.run(`cd ${root}; ${line}`);
    const line = await container({ ...site, root, run }, [...fixed, ...pod], `sh ${root}/start.sh`);
    await Deno.symlink(`${site.root}/secure`, `${root}/secure`);
    const script = relocate(find("ConfigMap").data["start.sh"]!, root, site.flowmq);
    await Deno.writeTextFile(`${root}/start.sh`, script);
    return line;
  }));
  const names = nodes.map((_, ordinal) => `flowmq-${ordinal}.flowmq.default.svc`);
  return { nodes, names, secure: `${site.root}/secure` };
}

/** Installs a configuration, and returns the command line of the systemd unit. */
async function service(root: string, flowmq: string, configuration: string): Promise<string> {
  await Deno.mkdir(`${root}/etc/flowmq`, { recursive: true });
  await Deno.mkdir(`${root}/var/lib/flowmq`, { recursive: true });
  await Deno.writeTextFile(`${root}/etc/flowmq/flowmq.toml`, relocate(configuration, root, flowmq));
  return relocate(/^ExecStart=(.*)/m.exec(read("packaging/flowmq.service"))![1]!, root, flowmq);
}

async function debianPackage({ root, flowmq }: Site): Promise<Deployment> {
  const nodes = [await service(root, flowmq, read("packaging/flowmq.toml"))];
  return { nodes, names: ["127.0.0.1"], secure: `${root}/var/lib/flowmq/secure` };
}

async function manual({ root, flowmq, hosts, run }: Site): Promise<Deployment> {
  const page = read("docs/operations/deployment.md")
    .replaceAll(/10\.0\.0\.(\d)/g, (_, node) => hosts[node - 1]!);
  await run(/^flowmq secure init .*/m.exec(page)![0]);
  const first = /```toml\n(.*?)```/s.exec(page)![1]!;
  const nodes = await Promise.all(hosts.map(async (host, index) => {
    const configuration = first.replace("node = 1", `node = ${index + 1}`)
      .replace(`listen = "${hosts[0]}`, `listen = "${host}`);
    const line = await service(`${root}/${host}`, flowmq, configuration);
    await run(`cp -r flowmq-secure/${host} ${host}/var/lib/flowmq/secure`);
    return line;
  }));
  return { nodes, names: hosts, secure: `${root}/flowmq-secure` };
}

export const DEPLOYMENTS: Readonly<Record<string, (site: Site) => Promise<Deployment>>> = {
  image,
  compose,
  kubernetes,
  debianPackage,
  manual,
};
