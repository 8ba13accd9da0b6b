import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { silentLogger } from "../../server/broker/common/logger.ts";
import { connect } from "../../mod.ts";
import { TestCluster } from "../../tests/cluster/test_cluster.ts";
import { flowmq, withDirectory } from "../_testing.ts";
import { unpackJoinToken } from "../node/join_token.ts";
import { nodeSecurity, securityFlags } from "../node/node_security.ts";
import { writeSecret } from "../node/secret_file.ts";
import { makeNodeFolders } from "../node/secure_folder.ts";
import { ExitCode } from "../terminal/exit_codes.ts";

Deno.test("a join token allows only joining, for an hour, and expired ones are cleaned up", () =>
  withDirectory(async (directory) => {
    const admin = `${directory}/admin`;
    await makeNodeFolders(admin, [["localhost"]]);
    const none = Object.fromEntries(Object.keys(securityFlags).map((key) => [key, undefined])) as {
      readonly [K in keyof typeof securityFlags]: undefined;
    };
    using security = await nodeSecurity(
      {
        ...none,
        data: directory,
        secureDir: `${admin}/localhost`,
      },
      silentLogger,
      { onReload: () => () => {} },
    );
    const { tls, adminTokenHash } = security;
    await using cluster = await TestCluster.startOnSockets(1, {
      listen: { hostname: "127.0.0.1", port: 0 },
      tls: tls!,
      adminTokenHash: adminTokenHash!,
    });
    const [server, tlsCa] = [cluster.server(), `${admin}/ca.pem`];
    const call = (line: string) =>
      flowmq([...line.split(" "), "-s", server, "--secure-dir", admin]);

    // The command that cluster add prints must work as it is.
    const plan = await call("cluster add 127.0.0.4 --dry-run");
    assertStringIncludes(
      [plan.stdout, ...plan.stderr].join("\n"),
      `flowmq secure join-token 127.0.0.4 -s ${server} --secure-dir ${admin} > join.token`,
    );

    const { code, stdout, stderr } = await call("secure join-token d.example,10.0.0.4");
    assertEquals(code, ExitCode.ok, stderr.join("\n"));
    assertMatch(stdout, /^fmqjoin_[\w-]+\n$/);
    assertMatch(stderr.join("\n"), /^The token admits 1 node until .* flowmq user rm join-\w+$/);
    const renewed = await flowmq(["secure", "renew", "--out", admin, "--json"]);
    assertEquals(JSON.parse(renewed.stdout).nodes, [`${admin}/d.example`, `${admin}/localhost`]);
    writeSecret(`${directory}/token`, stdout);
    const token = unpackJoinToken(`${directory}/token`, `${directory}/data/secure`)!;
    const tlsSettings = { caCerts: [Deno.readTextFileSync(tlsCa)] };
    await using client = await connect(server, { token, tls: tlsSettings });
    const rejection = await client.cluster.nodes().catch(({ message }) => message);
    assertMatch(rejection, /^User join-\w+ is not allowed to see the cluster/);

    const soon = await call("secure join-token e.example --uses 3 --ends 10m --json");
    const { user, uses } = JSON.parse(soon.stdout);
    assertEquals(uses, 3);
    {
      const { now } = Date;
      using _ = { [Symbol.dispose]: () => Date.now = now };
      Date.now = () => now() + 11 * 60_000;
      await call("secure join-token f.example");
    }
    const names = (await call("user ls --json")).stdout;
    assertEquals([names.includes(user), names.match(/"join=1"/g)?.length], [false, 2]);
  }));

Deno.test("creating a join token requires the CA key", async () => {
  for (const flags of [[], ["--secure-dir", "/nowhere"]]) {
    const { code, stderr } = await flowmq(["secure", "join-token", "d.example", ...flags]);
    assertEquals(code, ExitCode.usage);
    assertStringIncludes(stderr.join("\n"), "the folder that flowmq secure init created");
  }
});

Deno.test("secure renew fails if there is nothing to renew", () =>
  withDirectory(async (directory) => {
    const { code, stderr } = await flowmq(["secure", "renew", "--out", directory]);
    assertEquals(code, ExitCode.failed);
    assertStringIncludes(stderr.join("\n"), "nothing was renewed");
  }));
