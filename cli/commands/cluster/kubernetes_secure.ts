/**
 * `flowmq kubernetes secure`: the init container of the Helm chart and the plain manifest. All pods
 * of a new cluster run it at once, and Kubernetes keeps the first Secret that it receives.
 *
 * @module
 */

import { messageOf } from "../../../lib/runtime/thrown.ts";
import { defineCommand } from "../../flags/command.ts";
import { readFile } from "../../node/secret_file.ts";
import { makeSharedFolder, SecureFile } from "../../node/secure_folder.ts";
import { CommandError } from "../../terminal/failures.ts";
import { kubernetesApi, serviceAccountFlag } from "./kubernetes_api.ts";

export const kubernetesSecure = defineCommand({
  name: "kubernetes secure",
  summary: "Create the Secret with a new cluster's certificates and secrets",
  hidden: true,
  description: ["Creates the Secret NAME-secure, unless it exists."],
  positionals: [{ name: "NAME", help: "The name of the StatefulSet." }],
  flags: { serviceAccount: serviceAccountFlag },
  examples: { "flowmq kubernetes secure flowmq": "Run this inside a pod of flowmq." },

  async run({ flags, positionals: [set] }, terminal) {
    const { namespace, request } = kubernetesApi(flags.serviceAccount, terminal);
    const name = `${set}-secure`;
    const domains = ["", `.${namespace}`, `.${namespace}.svc`, `.${namespace}.svc.cluster.local`];
    const services = domains.flatMap((domain) => [`${set}${domain}`, `${set}-client${domain}`]);
    const folder = await Deno.makeTempDir();
    try {
      await makeSharedFolder(folder, [`*.${set}.${namespace}.svc`, ...services]);
      const files = Object.values(SecureFile).map((file) => [file, readFile(`${folder}/${file}`)]);
      const secret = { metadata: { name }, stringData: Object.fromEntries(files) };
      await request(`/api/v1/namespaces/${namespace}/secrets`, 409, secret);
    } catch (error) {
      throw new CommandError(`cannot create the Secret ${name}: ${messageOf(error)}`);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
    return { json: { name }, text: `The first admin token is in the Secret ${name}` };
  },
});
