/**
 * `flowmq secure init` and `renew`.
 *
 * @module
 */

import { defineCommand } from "../flags/command.ts";
import { jsonFlag } from "../flags/common_arguments.ts";
import { CommandError, UsageError } from "../terminal/failures.ts";
import { nodeHostsFlag, pathFlag } from "../flags/flags.ts";
import { makeNodeFolders, renewCertificates, SecureFile } from "../node/secure_folder.ts";

const out = pathFlag({
  valueName: "DIR",
  help: "The folder that holds the CA and one folder per node.",
  default: "./flowmq-secure",
});

/** Explains how to install a renewed certificate on an existing node. */
function renewalInstructions(own: string): string {
  return `copy ${own}/${SecureFile.key} and ${SecureFile.cert} into DATA/secure on that machine`;
}

const secureInit = defineCommand({
  name: "secure init",
  summary: "Create a cluster's TLS certificates and secrets",
  synonyms: ["secure create", "secure new", "tls init", "cert", "certs", "ca"],
  description: [
    "Creates a folder for each node. Copy it into the node's data directory as secure/. " +
    "After its next start, the node encrypts its connections, accepts only peers with the " +
    "same secret, and requires clients to authenticate. The first user is admin, whose token " +
    "is in admin.token.",
    "Existing files are kept: a second run with more --nodes creates only the new folders. A " +
    "node that is given additional names gets a new certificate.",
  ],
  flags: {
    nodes: nodeHostsFlag({
      help: "The host name or IP address at which clients and peers reach each node. Join " +
        "several names of one node with a plus sign: a.example+10.0.0.1.",
    }),
    out,
    json: jsonFlag,
  },
  examples: {
    "flowmq secure init --nodes a.example,b.example,c.example":
      "Create the files for three nodes in ./flowmq-secure.",
  },

  async run({ flags: { nodes, out: folder } }) {
    if (nodes === undefined) {
      throw new UsageError("--nodes is missing: list the hosts, as in --nodes a.example,b.example");
    }
    const { made, renewed } = await makeNodeFolders(folder, nodes);
    const [first] = made;
    const text = renewed.map(renewalInstructions);
    if (first !== undefined) {
      const host = nodes[0]![0]!;
      const server = host.includes(":") ? `[${host}]` : host;
      text.push(
        `Copy each node's folder into its data directory, such as ${first} to DATA/secure on that machine.`,
        `Keep ${folder}/${SecureFile.caKey} secret: it signs the certificates of new nodes.`,
        `Connect as admin with --secure-dir ${folder}, as in flowmq cluster status -s ${server} --secure-dir ${folder}`,
      );
    }
    if (text.length === 0) {
      text.push(
        `all of these nodes already have a folder in ${folder}: flowmq secure renew issues new certificates`,
      );
    }
    return { json: { folder, nodes: made, renewed }, text };
  },
});

const secureRenew = defineCommand({
  name: "secure renew",
  summary: "Renew the node certificates with the same CA",
  synonyms: ["secure rotate", "tls renew"],
  description: [
    "Node certificates are valid for a year, and flowmq cluster status shows how many days " +
    "are left. Copy the new node.key and node.pem over the old files. Nodes reload them " +
    "without a restart.",
  ],
  flags: { out, json: jsonFlag },
  examples: {
    "flowmq secure renew": "Renew the certificates of all nodes in ./flowmq-secure.",
  },

  async run({ flags: { out: folder } }) {
    const folders = await renewCertificates(folder);
    const addFolder = `flowmq secure init --nodes HOST --out ${folder}`;
    if (folders.length === 0) {
      throw new CommandError(
        `${folder} has no node folders, so nothing was renewed. Create one with: ${addFolder}`,
      );
    }
    return {
      json: { folder, nodes: folders },
      text: folders.map(renewalInstructions),
      textNotes: [
        `Compare this list with flowmq cluster status. If a node is missing, create its folder with: ${addFolder}`,
      ],
    };
  },
});

export const secureCommands = [secureInit, secureRenew];
