/**
 * Runs unmodified AMQP clients and frameworks, with their defaults, against three nodes. Each
 * program also passes against RabbitMQ: set `FLOWMQ_AMQP_URLS` to the URLs of a broker that has no
 * queues yet.
 *
 * @module
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { allocateAddresses } from "../loopback.ts";
import { hasConda, succeeds } from "../process/client_programs.ts";
import { program } from "../process/program.ts";
import { longSeconds } from "../process/shell.ts";
import { AmqpPrograms, amqpUrlOf, withAmqp } from "./programs.ts";

const javaClasses = ["amqp-client", "slf4j-api", "slf4j-nop"]
  .map((name) => `/usr/share/java/${name}.jar`).join(":");

const clients: Readonly<Record<string, { readonly line: string; readonly isHere: boolean }>> = {
  "amqplib": { line: "node amqplib.mjs", isHere: true },
  "NestJS": { line: "node nest.mjs", isHere: true },
  "pika": { line: "conda/bin/python pika_scenario.py", isHere: hasConda },
  "Celery": {
    line: "conda/bin/celery -A tasks worker -l warning -c 2 -E & worker=$!; " +
      "conda/bin/python tasks.py; status=$?; kill $worker; wait $worker; exit $status",
    isHere: hasConda,
  },
  "kombu, as Nameko uses it": { line: "conda/bin/python nested_rpc.py", isHere: hasConda },
  "Symfony Messenger": {
    line: "php messenger.php",
    isHere: succeeds(
      "php --ri amqp && test -d /usr/share/php/Symfony/Component/Messenger/Bridge/Amqp",
    ),
  },
  "Bunny": {
    line: "/usr/bin/ruby bunny.rb",
    isHere: succeeds("/usr/bin/ruby -e \"require 'bunny'\""),
  },
  "the Go client": {
    line: "GO111MODULE=off GOPATH=/usr/share/gocode go run scenario.go",
    isHere: succeeds("go version && test -d /usr/share/gocode/src/github.com/rabbitmq/amqp091-go"),
  },
  "the Java client": {
    line: `java -cp ${javaClasses} Scenario.java`,
    isHere: succeeds("javac -version && test -e /usr/share/java/amqp-client.jar"),
  },
};

Deno.test("AMQP clients", { timeout: longSeconds * 1_000 }, async (test) => {
  // Celery 5.6.3 loses `rpc://` results with any broker:
  // https://github.com/celery/celery/issues/10284
  const conda = hasConda ? ["python", "pika", "celery=5.5.3"] : [];
  using programs = await AmqpPrograms.install({ nest: true, conda });
  const givenUrls = Deno.env.get("FLOWMQ_AMQP_URLS")?.split(" ");
  const nodes = givenUrls === undefined ? 3 : 0;
  const options = { nodes, ...allocateAddresses(nodes), program, adapt: withAmqp };
  await using cluster = await LocalCluster.start(options);
  const urls = givenUrls ?? cluster.servers.map(amqpUrlOf);
  let turn = 0;
  for (const [name, { line, isHere }] of Object.entries(clients)) {
    await test.step({
      name,
      // Skipped if the client is not installed.
      ignore: !isHere,
      async fn() {
        const { code, stdout, stderr } = await programs.shell(urls, turn++).run(line, longSeconds);
        assertEquals(code, 0, stderr + stdout);
        assertStringIncludes(stdout, "done");
      },
    });
  }
});
