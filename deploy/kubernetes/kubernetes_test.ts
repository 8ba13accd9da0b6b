/** Tests the Kubernetes manifest against stand-ins. `tests/kubernetes/` runs it with real pods. */

import { X509Certificate } from "node:crypto";
import { assert, assertEquals, assertMatch } from "@std/assert";
import { parse, parseAll } from "@std/yaml";
import { version } from "../../format/release/version.ts";
import { flowmq, withDirectory } from "../../cli/_testing.ts";
import { createAuthority, createCertificate } from "../../cli/node/certificates.ts";
import { ExitCode } from "../../cli/terminal/exit_codes.ts";
import { MemoryTerminal } from "../../cli/terminal/_memory_terminal.ts";
import {
  CHART_COPIES,
  chartPath,
  manifestOf,
  manifestPath as path,
} from "../../packaging/manifest.ts";
import { TestCluster } from "../../tests/cluster/test_cluster.ts";
import { ownHost } from "../../tests/loopback.ts";
import { until } from "../../tests/waiting.ts";

interface Manifest {
  readonly kind: string;
  readonly data: Readonly<Record<string, string>>;
}

const manifests = parseAll(await Deno.readTextFile(path)) as unknown as Manifest[];
const scripts = manifests.find(({ kind }) => kind === "ConfigMap")!.data;

Deno.test("the manifest was generated from the current chart, which has the current version", () => {
  const text = Deno.readTextFileSync(path);
  const rendered = text.slice(text.indexOf("---\n"));
  assertEquals(text, manifestOf(rendered), "flowmq.yaml is out of date. Run: deno task manifest");
  const chart = parse(Deno.readTextFileSync(`${chartPath}/Chart.yaml`)) as Record<string, string>;
  assertEquals([chart.version, chart.appVersion], [version, version]);
  for (const [original, copy] of CHART_COPIES) {
    assert(!Deno.lstatSync(copy).isSymlink, copy);
    assertEquals(
      Deno.readTextFileSync(copy),
      Deno.readTextFileSync(original),
      "Run: deno task manifest",
    );
  }
});

Deno.test({
  name: "pods bootstrap only with permission, otherwise join, and never delete data",
  ignore: Deno.build.os === "windows",
  fn: () =>
    withDirectory(async (directory) => {
      await Deno.writeTextFile(
        `${directory}/flowmq`,
        `#!/bin/sh\n[ "$1" != ping ] || exec test -e ${directory}/serving\necho "$FLOWMQ_SECURE_DIR $*"\n`,
        {
          mode: 0o755,
        },
      );
      const start = async (pod: string, allowsBootstrap = "true", initialNodes = "", ip = "") => {
        const script = scripts["start.sh"]!.replaceAll(/\/(data|secure)\b/g, `${directory}/$1`);
        const { stdout, success } = await new Deno.Command("sh", {
          args: ["-c", script],
          env: {
            PATH: `${directory}:${Deno.env.get("PATH")}`,
            POD_NAME: pod,
            POD_NAMESPACE: "shop",
            POD_IP: ip,
            ALLOW_BOOTSTRAP: allowsBootstrap,
            INITIAL_NODES: initialNodes,
          },
          clearEnv: true,
        }).output();
        assertEquals(success, true);
        return new TextDecoder().decode(stdout).replaceAll(directory, "");
      };
      const initialMembers = [0, 1, 2].map((i) => `${i + 1}=mq-${i}.mq.shop.svc:7402`).join(",");
      const join = "--join mq-0.mq.shop.svc:7400,mq-1.mq.shop.svc:7400,mq-2.mq.shop.svc:7400\n";
      const usual = (i: number) =>
        ` serve --data /data/node --listen 0.0.0.0:7400 --advertise mq-${i}.mq.shop.svc:7400 ` +
        "--http 0.0.0.0:7401 --peer 0.0.0.0:7402 --trust-peers";
      await Deno.mkdir(`${directory}/data/node`, { recursive: true });
      assertEquals(await start("mq-1"), `${usual(1)} --node 2 --cluster ${initialMembers}\n`);
      assertEquals(await start("mq-3"), `${usual(3)} ${join}`);
      const onIpv6 = `${usual(3).replaceAll("0.0.0.0", "[::]")} ${join}`;
      assertEquals(await start("mq-3", "true", "", "fd00::1"), onIpv6);

      // A cluster of one or two starts with one node, which keeps its arguments once it has data.
      const single = `${usual(0)} --node 1 --cluster 1=mq-0.mq.shop.svc:7402\n`;
      assertEquals(await start("mq-1", "true", "1"), `${usual(1)} ${join}`);
      assertEquals(await start("mq-0", "true", "1"), single);
      await Deno.writeTextFile(`${directory}/data/node/meta`, '{"standing":"member"}');
      assertEquals(await start("mq-0", ""), single);
      await Deno.remove(`${directory}/data/node/meta`);

      // The permission was left in place, but a cluster is serving clients.
      await Deno.writeTextFile(`${directory}/serving`, "");
      assertEquals(await start("mq-0", "true", "1"), `${usual(0)} ${join}`);

      // If bootstrapping is disabled (the empty argument), an empty volume counts as a lost disk
      // and the node joins instead. An initial member with data starts normally either way.
      assertEquals(await start("mq-1", ""), `${usual(1)} ${join}`);
      assertEquals(await start("mq-1"), `${usual(1)} --node 2 --cluster ${initialMembers}\n`);
      await Deno.writeTextFile(`${directory}/data/node/meta`, '{"standing":"member"}');
      assertEquals(await start("mq-1", ""), `${usual(1)} --node 2 --cluster ${initialMembers}\n`);

      // The pod returns after its node was removed by a scale-down to one replica.
      await Deno.writeTextFile(`${directory}/data/node/meta`, 'x\n{"a":1,"standing":"removed"}\n');
      assertEquals(await start("mq-1"), `${usual(1)} ${join}`);
      assertEquals(await start("mq-1"), `${usual(1)} ${join}`);
      const names = [...Deno.readDirSync(`${directory}/data`)].map(({ name }) => name).sort();
      assertMatch(names.join(), /^joins,removed-\w+$/);
      assertMatch(await Deno.readTextFile(`${directory}/data/${names[1]}/node/meta`), /"removed"/);
    }),
});

Deno.test({
  name: "only the pods of a new cluster create the Secret, and a pod with data needs it",
  ignore: Deno.build.os === "windows",
  fn: () =>
    withDirectory(async (directory) => {
      await Deno.writeTextFile(`${directory}/flowmq`, '#!/bin/sh\necho "$*"\n', { mode: 0o755 });
      const run = async (name: string, allowsBootstrap: string): Promise<string> => {
        const { code, stdout, stderr } = await new Deno.Command("sh", {
          args: ["-c", scripts[name]!.replaceAll(/\/(data|secure)\b/g, `${directory}/$1`)],
          env: {
            PATH: `${directory}:${Deno.env.get("PATH")}`,
            POD_NAME: "mq-1",
            ALLOW_BOOTSTRAP: allowsBootstrap,
            FLOWMQ_SECURE_DIR: "/secure",
          },
        }).output();
        return `${code} ${new TextDecoder().decode(code === 0 ? stdout : stderr)}`.trim();
      };
      assertEquals(await run("secure.sh", "true"), "0 kubernetes secure mq");
      assertEquals(await run("secure.sh", ""), "0");
      await Deno.mkdir(`${directory}/data/node`, { recursive: true });
      await Deno.writeTextFile(`${directory}/data/node/meta`, '{"standing":"member"}');
      assertEquals(await run("secure.sh", "true"), "0");
      assertMatch(await run("start.sh", "true"), /^2 .* the Secret mq-secure is missing/);
    }),
});

Deno.test("a stopping pod removes its node only on a scale-down, and not on a scale-down to zero", () =>
  withDirectory(async (directory) => {
    const hostname = ownHost();
    const authority = await createAuthority();
    const { cert, key } = await createCertificate(authority, [hostname]);
    let answer: Response;
    const asked: string[] = [];
    await using api = Deno.serve({ hostname, port: 0, cert, key, onListen() {} }, (request) => {
      asked.push(`${new URL(request.url).pathname} ${request.headers.get("authorization")}`);
      return answer.clone();
    });
    const files = { "ca.crt": authority.cert, token: "secret", namespace: "shop" };
    for (const [name, text] of Object.entries(files)) {
      await Deno.writeTextFile(`${directory}/${name}`, text);
    }
    const variables = {
      KUBERNETES_SERVICE_HOST: hostname,
      KUBERNETES_SERVICE_PORT: `${api.addr.port}`,
    };
    await using cluster = await TestCluster.start(4);
    const stop = (replicas: object | number) => {
      answer = typeof replicas === "number"
        ? new Response("no", { status: replicas })
        : Response.json({ spec: replicas });
      const words = ["kubernetes", "stop", "mq-3", "--service-account", directory];
      return flowmq(
        [...words, "-s", cluster.server(4), "--timeout", "2s"],
        new MemoryTerminal({ variables }),
      );
    };
    for (const replicas of [{ replicas: 4 }, { replicas: 0 }, {}, 404]) {
      const { code, stdout, stderr } = await stop(replicas);
      assertEquals([code, stdout], [ExitCode.ok, "mq-3 stays a member\n"], stderr.join("\n"));
    }
    const { code, stderr } = await stop(403);
    assertEquals(code, ExitCode.unreachable);
    assertMatch(stderr.join("\n"), /so the node stays a member: 403 no/);

    // A rolling update has stopped other pods, so the first attempt fails.
    for (const id of [1, 2]) await cluster.stopNode(id);
    const askedBefore = asked.length;
    const leaving = stop({ replicas: 3 });
    await until("the hook retries", () => asked.length > askedBefore + 1);
    for (const id of [1, 2]) await cluster.startNode(id);
    assertEquals((await leaving).stdout, "node 4 has left, because mq was scaled to 3 replicas\n");
    assertEquals(
      new Set(asked),
      new Set(["/apis/apps/v1/namespaces/shop/statefulsets/mq/scale Bearer secret"]),
    );
    await using client = await cluster.connect();
    assertEquals((await client.cluster.nodes()).map(({ nodeId }) => nodeId), [1, 2, 3]);
  }));

Deno.test("a new cluster's Secret covers the pods and both Services, and is never replaced", () =>
  withDirectory(async (directory) => {
    const hostname = ownHost();
    const authority = await createAuthority();
    const { cert, key } = await createCertificate(authority, [hostname]);
    const statuses = [201, 409, 403];
    const posted: { metadata: object; stringData: Record<string, string> }[] = [];
    const options = { hostname, port: 0, cert, key, onListen() {} };
    await using api = Deno.serve(options, async (request) => {
      assertEquals(new URL(request.url).pathname, "/api/v1/namespaces/shop/secrets");
      posted.push(await request.json());
      return Response.json({}, { status: statuses.shift()! });
    });
    const files = { "ca.crt": authority.cert, token: "secret", namespace: "shop" };
    for (const [name, text] of Object.entries(files)) {
      await Deno.writeTextFile(`${directory}/${name}`, text);
    }
    const variables = {
      KUBERNETES_SERVICE_HOST: hostname,
      KUBERNETES_SERVICE_PORT: `${api.addr.port}`,
    };
    const words = ["kubernetes", "secure", "mq", "--service-account", directory];
    const secure = () => flowmq(words, new MemoryTerminal({ variables }));
    const stdout = "The first admin token is in the Secret mq-secure\n";
    assertEquals(await secure(), { code: ExitCode.ok, stdout, stderr: [] });
    assertEquals(await secure(), { code: ExitCode.ok, stdout, stderr: [] });
    assertMatch((await secure()).stderr.join(), /cannot create the Secret mq-secure: 403/);

    const { metadata, stringData } = posted[0]!;
    assertEquals(metadata, { name: "mq-secure" });
    const certificate = new X509Certificate(stringData["node.pem"]!);
    assert(certificate.checkIssued(new X509Certificate(stringData["ca.pem"]!)));
    const names = certificate.subjectAltName!.split(", ");
    for (const name of ["*.mq.shop.svc", "mq", "mq-client", "mq-client.shop.svc"]) {
      assert(names.includes(`DNS:${name}`), `${name} in ${names}`);
    }
  }));
