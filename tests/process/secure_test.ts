/**
 * Follows docs/operations/security.md command by command, with three nodes in separate networks and
 * a fourth machine for the admin. Skipped, with the reason, if this machine does not support such
 * networks.
 *
 * @module
 */

import { assertEquals, assertMatch } from "@std/assert";
import { freePort } from "../../cli/local_cluster/ports.ts";
import { until } from "../waiting.ts";
import { IsolatedNetworks } from "./isolated_networks.ts";
import { program } from "./program.ts";
import { Shell } from "./shell.ts";

Deno.test("flowmq dev --secure prints working commands for a first message", async () => {
  const directory = await Deno.makeTempDir({ prefix: "flowmq-secure-test-" });
  try {
    const shell = await Shell.open(directory, program, []);
    const line = `exec flowmq dev --secure --nodes 1 --base-port ${freePort()}`;
    await using dev = shell.start(line);
    const [, lines] = await dev.printed(/another terminal\n(.*)\n {2}flowmq sub greetings\n/s);
    const received = await shell.output(`${lines}\nflowmq sub greetings --count 1`);
    assertEquals(received, "hello\n");
    assertMatch(lines!, /FLOWMQ_SECURE_DIR/);
    dev.signal("SIGTERM");
    await dev.result();
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("the executable of a single node keeps its certificate instead of one from another CA", async () => {
  const directory = await Deno.makeTempDir({ prefix: "flowmq-secure-test-" });
  try {
    const shell = await Shell.open(directory, program, []);
    for (const out of ["own", "other"]) {
      await shell.output(`flowmq secure init --nodes 127.0.0.1 --out ${out}`);
    }
    await shell.output("mkdir -m 700 data && cp -a own/127.0.0.1 data/secure");
    await using node = shell.start(
      "exec flowmq serve --data data --listen 127.0.0.1:0 --peer 127.0.0.1:0",
    );
    await node.printed(/ready/);
    await shell.output("cp other/127.0.0.1/node.* data/secure/");
    node.signal("SIGHUP");
    await until("it has read the files", () => /(old|new) certificate/.test(node.stderr));
    assertMatch(node.stderr, /old certificate.*from a CA that is not trusted/);
    node.signal("SIGTERM");
    await node.result();
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

const name = "three machines, from flowmq secure init to a message of a user who may only publish";
const reason = await IsolatedNetworks.reasonWhyNot();
if (reason !== undefined) console.log(`skipped: "${name}": ${reason}`);

Deno.test({
  name,
  ignore: reason !== undefined,
  async fn() {
    await using stack = new AsyncDisposableStack();
    const directory = await Deno.makeTempDir({ prefix: "flowmq-secure-test-" });
    stack.defer(() => Deno.remove(directory, { recursive: true }));
    const networks = stack.use(await IsolatedNetworks.make(3));
    const { hosts } = networks;
    const shell = await Shell.open(directory, program, hosts);

    await shell.output(`flowmq secure init --nodes ${hosts.join(",")}`);
    const cluster = hosts.map((host, i) => `${i + 1}=${host}:7402`).join(",");
    const start = async () => {
      const nodes = hosts.map((host, i) =>
        stack.use(shell.start(
          `exec ${networks.inside(i + 1).join(" ")} flowmq serve --data data-${i + 1}` +
            ` --node ${i + 1} --listen ${host}:7400 --cluster ${cluster}`,
        ))
      );
      await Promise.all(nodes.map((node) => node.printed(/ready/)));
      return nodes;
    };
    for (const [i, host] of hosts.entries()) {
      const data = `data-${i + 1}`;
      await shell.output(`mkdir -m 700 ${data} && cp -r flowmq-secure/${host} ${data}/secure`);
    }
    const nodes = await start();

    const admin = "--secure-dir flowmq-secure";
    assertMatch(await shell.output(`flowmq cluster status ${admin}`), /3/);
    await shell.output(
      `umask 077; flowmq user add shop --allow publish=orders ${admin} > shop.token`,
    );

    const shop = "--tls-ca flowmq-secure/ca.pem --token-file shop.token";
    await shell.output(`flowmq pub orders 'two coffees' ${shop}`);
    const refused = await shell.run(`flowmq sub orders --count 1 ${shop}`);
    assertEquals(refused.code, 5);
    assertMatch(refused.stderr, /shop is not allowed to consume from "orders"/);
    const stranger = await shell.run(`flowmq queue ls --tls-ca flowmq-secure/ca.pem`);
    assertMatch(stranger.stderr, /requires authentication/);
    assertMatch((await shell.run("flowmq queue ls")).stderr, /uses TLS/);
    assertMatch((await shell.run("flowmq queue ls --tls")).stderr, /from a CA that is not trusted/);

    await shell.output("flowmq secure renew");
    for (const [i, host] of hosts.entries()) {
      await shell.output(`cp flowmq-secure/${host}/node.* data-${i + 1}/secure`);
      // Nodes reload by themselves, but only twice a minute.
      nodes[i]!.signal("SIGHUP");
    }
    await until("nodes took their new certificates", () => {
      return nodes.every(({ stderr }) => stderr.includes("Loaded a new certificate"));
    });
    assertMatch(await shell.output(`flowmq sub orders --count 1 ${admin}`), /two coffees/);

    // The admin's token is lost.
    await shell.output("rm flowmq-secure/admin.token");
    await shell.output("umask 077; flowmq secure admin --data data-2 > flowmq-secure/admin.token");
    assertMatch(await shell.output(`flowmq token ls admin ${admin}`), /secure admin on node 2/);

    // After a key compromise, all nodes get new keys and users keep their tokens.
    await shell.output("mkdir -m 700 new-secure && cp flowmq-secure/admin.token new-secure/");
    await shell.output(`flowmq secure init --nodes ${hosts.join(",")} --out new-secure`);
    for (const [i, host] of hosts.entries()) {
      await shell.output(`cp new-secure/${host}/* data-${i + 1}/secure/`);
    }
    for (const node of nodes) node.signal("SIGTERM");
    for (const node of nodes) await node.result();
    await start();
    assertMatch(await shell.output("flowmq user ls --secure-dir new-secure"), /^shop/m);
    const late = await shell.run(`flowmq queue ls ${shop}`);
    assertMatch(late.stderr, /from a CA that is not trusted/);
  },
});
