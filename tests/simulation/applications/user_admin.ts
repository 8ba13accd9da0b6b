/**
 * Changes users, permissions and tokens while other applications are authenticated as those users.
 *
 * @module
 */

import { type Client, FlowMQError } from "../../../client/mod.ts";
import { hashToken } from "../../../lib/wire/mod.ts";
import { ADMIN_TOKEN } from "../cluster.ts";
import type { Application } from "./workload.ts";

/**
 * Changes the guests (applications that run as non-admin users) at random. During wind-down, it
 * grants each guest all the permissions it needs and returns.
 */
export async function manageUsers(application: Application, client: Client): Promise<void> {
  const { random, workload, world } = application;
  const guests = workload.applications.filter(({ user }) => user !== undefined);
  const queues = workload.settings.queues.map(({ name }) => name);
  const settled = new Set<Application>();
  while (settled.size < guests.length && !application.closed) {
    const guest = random.pick(guests.filter((one) => !settled.has(one)));
    const isLast = workload.diligent;
    if (!isLast && application.token === ADMIN_TOKEN && random.chance(0.1)) {
      if (await becomeAdminAgain(application)) return;
    }
    const user = guest.user!;
    const some = () => queues.filter(() => random.chance(0.7));
    const allow = isLast || random.chance(0.3) ? ["consume", "publish"] : [
      ...some().map((queue) => `publish=${queue}`),
      ...some().map((queue) => `consume=${queue}`),
    ];
    const isKnown = guest.token !== undefined;
    try {
      if (isKnown && random.chance(0.7)) {
        await client.users.edit(user, allow);
        world.counters.add("client: permissions changed");
      } else {
        // An earlier attempt may have succeeded even though its response was lost.
        if ((await client.users.list()).some(({ name }) => name === user)) {
          await client.users.remove(user);
        }
        guest.token = undefined;
        ({ token: guest.token } = await client.users.add(user, allow));
        // A service picks up its new token by restarting.
        guest.crash();
        guest.start();
        world.counters.add("client: users created");
      }
      if (isLast) settled.add(guest);
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      world.counters.add(`client: users: ${error.name} ${error.code}`);
    }
    await application.sleep(random.wait(isLast ? 100 : 1_000));
  }
}

/**
 * Simulates a lost admin token: places a new token's hash on a node's machine and restarts the
 * application with that token. Returns false if the faults end before the node accepts it, because
 * the node may be permanently gone.
 */
async function becomeAdminAgain(application: Application): Promise<boolean> {
  const { random, workload, world } = application;
  const node = random.pick(workload.cluster.nodes);
  const token = `${random.next()}`;
  node.newAdminHash = hashToken(token);
  while (node.newAdminHash !== undefined && !workload.diligent) await application.sleep(100);
  if (node.newAdminHash !== undefined) return false;
  world.counters.add("client: admin access restored locally on a node");
  application.token = token;
  application.crash();
  application.start();
  return true;
}
