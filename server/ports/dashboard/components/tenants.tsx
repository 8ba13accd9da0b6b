/**
 * Each tenant's use of memory and disk space against its quotas.
 *
 * @module
 */

import { formatQuotaUse } from "../../../../lib/health/quotas.ts";
import type { Policy } from "../../http/common/policy_shapes.ts";
import type { QuotaUse } from "../../../../format/resources.ts";
import { formatBytes } from "../../../../lib/text/sizes.ts";
import { endpoint } from "../api/request.ts";
import { clusterStats } from "../state/live.ts";
import { useResource } from "../state/resource.ts";
import { link } from "../state/route.ts";
import { Card, ListTable } from "./common.tsx";

/** Lists blocked tenants first, then the fullest. */
export function Tenants() {
  const { policies = [] } =
    useResource(endpoint("GET /v1/policies"), {}, { everyMs: 5_000 }).value ?? {};
  const blocked = new Set(
    clusterStats.value?.findings.flatMap(({ verdict }) =>
      verdict?.owner.kind === "tenant" ? verdict.owner.name : []
    ),
  );
  const rank = ({ name, usage = [] }: Policy): number =>
    blocked.has(name)
      ? Number.MAX_VALUE
      : Math.max(...usage.map(({ used, limit }) => used / (limit || 1)));
  const tenants = policies.filter(({ usage }) => usage).sort((a, b) => rank(b) - rank(a));
  if (tenants.length === 0) return null;
  return (
    <Card title="Tenants" id="tenants" side={<a href={link("policies")}>Policies</a>}>
      <ListTable
        label="Use of quotas"
        columns={["Tenant", "Status", "Memory, of quota", "Disk, of quota"]}
      >
        {tenants.map(({ name, usage = [] }) => (
          <tr key={name}>
            <th scope="row">{name}</th>
            <td>
              <span class={`dot ${blocked.has(name) ? "bad" : "good"}`} aria-hidden="true" />
              {blocked.has(name)
                ? "Blocked"
                : usage.some(({ used, quota }) => quota > 0 && used > quota)
                ? "Borrowing"
                : "Within quota"}
            </td>
            <UseCell use={usage.find(({ resource }) => resource === "memory")} />
            <UseCell use={usage.find(({ resource }) => resource === "disk")} />
          </tr>
        ))}
      </ListTable>
    </Card>
  );
}

function UseCell({ use }: { use: QuotaUse | undefined }) {
  if (use === undefined) return <td>–</td>;
  return (
    <td>
      <span class="meter">
        <progress aria-hidden="true" value={use.used} max={use.quota || use.limit} />
        {formatQuotaUse(use)}
        <small>limit {formatBytes(use.limit)}</small>
      </span>
    </td>
  );
}
