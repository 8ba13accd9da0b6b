import { assertEquals } from "@std/assert";
import { createAuthority, createCertificate } from "../../../../cli/node/certificates.ts";
import { Renewable } from "../../../../lib/runtime/renewable.ts";
import { hashToken } from "../../../../lib/wire/mod.ts";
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

Deno.test("with optional TLS, HTTP/1 and HTTP/2 are served, and only with a token", async () => {
  const authority = await createAuthority();
  const server = await createCertificate(authority, ["127.0.0.1"]);
  const tls = new Renewable({ ...server, isOptional: true, endsAtMs: Infinity });
  await using node = await HttpNode.startOnSockets({ adminTokenHash: hashToken("root") }, { tls });
  const statuses = async (scheme: string, http2: boolean): Promise<number[]> => {
    using client = Deno.createHttpClient({ caCerts: [authority.cert], http1: !http2, http2 });
    const found = [];
    for (const headers of [{}, { authorization: "Bearer root" }]) {
      const url = `${node.url.replace("http", scheme)}/v1/queues`;
      const response = await fetch(url, { client, headers });
      await response.body?.cancel();
      found.push(response.status);
    }
    return found;
  };
  await until("the port listens", () => statuses("http", false).then(() => true, () => false));
  assertEquals(await statuses("http", false), [401, 200]);
  assertEquals(await statuses("https", false), [401, 200]);
  assertEquals(await statuses("https", true), [401, 200]);
});
