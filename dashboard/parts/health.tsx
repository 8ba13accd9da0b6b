/**
 * How the cluster is: one sentence while all is well.
 *
 * @module
 */

import type { Node } from "../api/json_forms.ts";
import { live } from "../state/live.ts";
import { allIsWell, findings } from "../words/health.ts";

export function Health({ details }: { details: readonly Node[] }) {
  const { nodes, shards } = live.value!;
  const found = findings(nodes, shards, details, Date.now());
  return (
    <div role="status">
      {found.length === 0
        ? <p class="state good">{allIsWell(nodes, shards)}.</p>
        : found.map(({ mood, sentence }) => (
          <p key={sentence} class={`state ${mood}`}>{sentence}.</p>
        ))}
    </div>
  );
}
