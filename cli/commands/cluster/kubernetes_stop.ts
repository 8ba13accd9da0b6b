/**
 * `flowmq kubernetes stop`: the preStop hook of the Helm chart and the plain manifest.
 *
 * A stopped pod usually restarts, so the node leaves the cluster only if the StatefulSet was scaled
 * down below this pod's ordinal. Scaling to zero shuts the whole cluster down and removes no node.
 *
 * Kubernetes stops the node when the hook ends. If the removal fails, as while another pod
 * restarts, the hook therefore retries: the cluster may need this node for its quorum. The pod's
 * grace period limits that.
 *
 * @module
 */

import type { Client } from "../../../mod.ts";
import { peerToken } from "../../../server/broker/common/peer_login.ts";
import { isForbidden } from "../../../client/internal.ts";
import { type ClientFlagValues, withClient } from "../../messages/cluster_client.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { MemberChanges } from "../../messages/member_changes.ts";
import { readSecret } from "../../node/secret_file.ts";
import { SecureFile } from "../../node/secure_folder.ts";
import { exists } from "../../terminal/paths.ts";
import type { Terminal } from "../../terminal/terminal.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../../terminal/failures.ts";
import { sleep } from "../../terminal/waiting.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { type KubernetesApi, kubernetesApi, serviceAccountFlag } from "./kubernetes_api.ts";

const RETRY_MS = 2_000;

export const kubernetesStop = clusterCommand({
  name: "kubernetes stop",
  summary: "Remove this pod's node if its StatefulSet was scaled down",
  hidden: true,
  description: [
    "The preStop hook of deploy/kubernetes/flowmq.yaml. The node stays a member if the " +
    "StatefulSet still includes this pod, or was scaled to zero.",
  ],
  positionals: [{ name: "POD", help: "The name of the pod." }],
  flags: { serviceAccount: serviceAccountFlag },
  examples: { "flowmq kubernetes stop flowmq-3": "Run this inside pod flowmq-3." },

  async answer({ flags, positionals: [pod = ""] }, _withCluster, terminal) {
    const { serviceAccount, timeout, server } = flags;
    const [, set, ordinal] = /^(.+)-(\d+)$/.exec(pod) ?? [];
    if (set === undefined) throw new UsageError(`${pod} is not the name of a StatefulSet pod`);
    const api = kubernetesApi(serviceAccount, terminal);
    for (;; await sleep(RETRY_MS, terminal.interrupted, terminal.clock)) {
      const wanted = await desiredReplicas(api, set);
      if (wanted === 0 || Number(ordinal) < wanted) {
        return { json: { pod, wanted, removed: false }, text: `${pod} stays a member` };
      }
      try {
        const node = await withPeerLogin(flags, terminal, async (client) => {
          const { nodeId } = await client.cluster.nodeStatus(server[0]);
          await new MemberChanges(client, terminal, timeout).remove(nodeId);
          return nodeId;
        });
        return {
          json: { pod, wanted, removed: true, node },
          text: `node ${node} has left, because ${set} was scaled to ${wanted} replicas`,
        };
      } catch (error) {
        if (terminal.interrupted.aborted || isForbidden(error)) throw error;
        terminal.stderr.line(`cannot leave yet, retrying: ${messageOf(error)}`);
      }
    }
  },
});

/**
 * Runs `work` with a client that authenticates with the peer secret, which stays valid when the
 * admin token is rotated. Falls back to the usual token if the nodes run without
 * `--trust-peers`.
 */
async function withPeerLogin<T>(
  flags: ClientFlagValues,
  terminal: Terminal,
  work: (client: Client) => Promise<T>,
): Promise<T> {
  const name = "flowmq kubernetes stop";
  const path = `${flags.secureDir}/${SecureFile.peerSecret}`;
  if (flags.secureDir !== undefined && exists(path)) {
    try {
      return await withClient(
        { ...flags, token: peerToken(readSecret(path)) },
        terminal,
        name,
        work,
      );
    } catch (error) {
      if (!isForbidden(error)) throw error;
    }
  }
  return await withClient(flags, terminal, name, work);
}

/** Returns the desired replica count of a StatefulSet, or 0 if it is being deleted. */
async function desiredReplicas(api: KubernetesApi, set: string): Promise<number> {
  const path = `/apis/apps/v1/namespaces/${api.namespace}/statefulsets/${set}/scale`;
  try {
    const scale = await api.request(path, 404) as { spec: { replicas?: number } } | undefined;
    // Kubernetes omits fields that are 0.
    return scale?.spec.replicas ?? 0;
  } catch (error) {
    throw new CommandError(
      `cannot get the replica count of ${set} from Kubernetes, so the node stays a member: ${
        messageOf(error)
      }`,
      ExitCode.unreachable,
      { cause: error },
    );
  }
}
