import { assertEquals } from "@std/assert";
import { createAuthority, createCertificate } from "../../../../cli/node/certificates.ts";
import { Renewable } from "../../../../lib/runtime/renewable.ts";
import { HttpNode } from "../../../../tests/cluster/http_port.ts";
import { until } from "../../../../tests/waiting.ts";

Deno.test("with a client CA, only probes are served without a client certificate", async () => {
  const [authority, foreign] = [await createAuthority(), await createAuthority()];
  const server = await createCertificate(authority, ["127.0.0.1"]);
  const tls = new Renewable({ ...server, clientCa: authority.cert, endsAtMs: Infinity });
  await using node = await HttpNode.startOnSockets({}, { tls });
  const statuses = async (certificate: object) => {
    using client = Deno.createHttpClient({ caCerts: [authority.cert], ...certificate });
    const found = [];
    for (const path of ["/livez", "/metrics", "/v1/queues"]) {
      const response = await fetch(node.url.replace("http", "https") + path, { client });
      await response.body?.cancel();
      found.push(response.status);
    }
    return found;
  };
  await until("the port listens", () => statuses({}).then(() => true, () => false));
  assertEquals(await statuses({}), [200, 403, 403]);
  assertEquals(await statuses(await createCertificate(foreign, [])), [200, 403, 403]);
  assertEquals(await statuses(await createCertificate(authority, [])), [200, 200, 200]);
});
