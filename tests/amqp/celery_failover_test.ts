/**
 * Kills the node of a Celery worker. The worker exits if it cannot declare its control queue again.
 *
 * @module
 */

import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { allocateAddresses } from "../loopback.ts";
import { hasConda } from "../process/client_programs.ts";
import { program } from "../process/program.ts";
import { longSeconds } from "../process/shell.ts";
import { AmqpPrograms, amqpUrlOf, withAmqp } from "./programs.ts";

Deno.test({
  name: "a Celery worker with an exclusive control queue survives the death of its node",
  ignore: !hasConda,
  timeout: longSeconds * 1_000,
  async fn() {
    // `control_queue_exclusive` needs Celery 5.6.
    using programs = await AmqpPrograms.install({ conda: ["python", "celery=5.6.3"] });
    const options = { nodes: 3, ...allocateAddresses(3), program, adapt: withAmqp };
    await using cluster = await LocalCluster.start({ ...options, serveArguments: ["--shards=2"] });
    const urls = cluster.servers.map(amqpUrlOf);
    await using worker = programs.shell(urls).start(
      "exec conda/bin/celery -A failover_tasks worker -l info -c 1 --without-mingle 2>&1",
    );
    await worker.printed(/ ready\./, 120);
    await cluster.node(1).kill();
    await programs.shell(urls.slice(1)).output("conda/bin/python failover_tasks.py survived", 120);
    await worker.printed(/survived/, 60);
    worker.signal("SIGTERM");
    await worker.result(60);
  },
});
