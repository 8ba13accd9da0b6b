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
  help: "The folder with the CA, and a folder for each node.",
  default: "./flowmq-secure",
});

/** Explains how to install a renewed certificate on an existing node. */
function howToRenew(own: string): string {
  return `copy ${own}/${SecureFile.key} and ${SecureFile.cert} into DATA/secure on that machine`;
}

const secureInit = defineCommand({
  name: "secure init",
  summary: "Make the certificates and secrets that a cluster needs on an open network",
  synonyms: ["secure create", "secure new", "tls init", "cert", "certs", "ca"],
  description: [
    "Each node gets a folder, to be copied into its data directory as secure/. From its next start on, " +
    "the node encrypts its connections, takes only nodes that have the same secret, and only clients " +
    "that log in. The first user is admin, whose token is in admin.token.",
    "What is there already stays as it is: with more --nodes, a second run makes only their folders. A " +
    "node that is given more names than before gets a new certificate.",
  ],
  positionals: [],
  flags: {
    nodes: nodeHostsFlag({
      help:
        "The names or IP addresses by which clients and other nodes reach each node. One that has " +
        "several takes a plus between them: a.example+10.0.0.1.",
    }),
    out,
    json: jsonFlag,
  },
  examples: {
    "flowmq secure init --nodes a.example,b.example,c.example":
      "For three nodes, in ./flowmq-secure.",
  },

  async run({ flags: { nodes, out: folder } }) {
    if (nodes === undefined) {
      throw new UsageError("--nodes is missing: --nodes a.example,b.example names the machines");
    }
    const { made, renewed } = await makeNodeFolders(folder, nodes);
    const [first] = made;
    const text = renewed.map(howToRenew);
    if (first !== undefined) {
      const host = nodes[0]![0]!;
      const server = host.includes(":") ? `[${host}]` : host;
      text.push(
        `Copy each node's folder into its data directory, as ${first} to DATA/secure on that machine.`,
        `Keep ${folder}/${SecureFile.caKey} where nobody else gets it: it makes certificates for new nodes.`,
        `Be the admin with --secure-dir ${folder}, as in flowmq cluster status -s ${server} --secure-dir ${folder}`,
      );
    }
    if (text.length === 0) {
      text.push(
        `all of these nodes have a folder in ${folder} already: flowmq secure renew makes new certificates`,
      );
    }
    return { json: { folder, nodes: made, renewed }, text };
  },
});

const secureRenew = defineCommand({
  name: "secure renew",
  summary: "Make new certificates for the nodes, from the same CA",
  synonyms: ["secure rotate", "tls renew"],
  description: [
    "Certificates of nodes count for a year, and flowmq cluster status shows how many days are left. " +
    "Copy the new node.key and node.pem over the old ones: nodes take them without a restart.",
  ],
  positionals: [],
  flags: { out, json: jsonFlag },
  examples: {
    "flowmq secure renew": "For all nodes in ./flowmq-secure.",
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
      text: folders.map(howToRenew),
      textNotes: [
        `Compare this list with flowmq cluster status. A node that joined with a token from FlowMQ 0.3.0 has no folder yet: ${addFolder}`,
      ],
    };
  },
});

export const secureCommands = [secureInit, secureRenew];
