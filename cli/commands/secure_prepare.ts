/**
 * `flowmq secure prepare`, which the image and the systemd unit run before each `flowmq serve`.
 *
 * @module
 */

import { isWildcard } from "../../lib/runtime/address.ts";
import { defineCommand } from "../flags/command.ts";
import { securityFlags } from "../node/node_security.ts";
import { makeSharedFolder, SecureFile } from "../node/secure_folder.ts";
import { describeError } from "../terminal/describe_error.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { exists } from "../terminal/paths.ts";
import { nodeSettings, serve } from "./serve.ts";

/** With one of these, the node's security is the operator's choice, or that of its cluster. */
const OWN_SECURITY: ReadonlySet<string> = new Set([
  "cluster",
  "join",
  ...Object.keys(securityFlags),
]);

export const securePrepare = defineCommand({
  name: "secure prepare",
  summary: "Create the certificates and secrets of a new standalone node",
  hidden: true,
  description: [
    "Takes the flags of flowmq serve. Creates DATA/secure before a standalone node's first " +
    "start, and renews its certificate before each later one.",
  ],
  flags: serve.flags,
  settings: nodeSettings,
  examples: { "flowmq secure prepare --data /data": "Run this before flowmq serve --data /data." },

  async run({ flags: { data, insecure, listen, advertise, peer }, given }, { stdout }) {
    const folder = `${data}/secure`;
    const has = (name: string): boolean => exists(`${folder}/${name}`);
    // Securing a node that has data would lock its clients out.
    const isNew = !exists(`${data}/meta`) && !has(SecureFile.ca) && !insecure;
    const isManaged = isNew || has(SecureFile.caKey);
    if (!isManaged || !OWN_SECURITY.isDisjointFrom(given)) return ExitCode.ok;
    const addresses = [listen, advertise ?? listen, peer].filter((one) => !isWildcard(one));
    try {
      // Containers usually reach the node by the name flowmq.
      await makeSharedFolder(folder, ["flowmq", ...addresses.map(({ hostname }) => hostname)]);
    } catch (error) {
      // A full disk must not prevent a restart.
      if (!has(SecureFile.cert)) throw error;
      stdout.line(`The certificate was not renewed: ${describeError(error).line}`);
    }
    stdout.line(
      `The first admin token is in ${folder}/${SecureFile.adminToken}, and the CA certificate ` +
        `in ${folder}/${SecureFile.ca}`,
    );
    return ExitCode.ok;
  },
});
