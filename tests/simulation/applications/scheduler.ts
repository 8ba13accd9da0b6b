/**
 * Applications that add, pause, resume and remove schedules.
 *
 * @module
 */

import { type Client, FlowMQError } from "../../../client/mod.ts";
import type { Application } from "./workload.ts";

/** Schedule operations. Repeated entries are picked more often. */
const DEEDS = [
  "add",
  "add",
  "ensure",
  "ensure",
  "ensure",
  "pause",
  "resume",
  "resume",
  "remove",
] as const;

/**
 * Creates and edits schedules until the workload winds down, then removes them all. All schedulers
 * share a few ids and reuse them after a removal. Each schedule has a distinct message.
 */
export async function manageSchedules(application: Application, client: Client): Promise<void> {
  const { random, workload, world: { counters } } = application;
  const { queues } = workload.settings;
  for (let i = 0; !workload.diligent; i++) {
    const { name, feedsOnly } = random.pick(queues);
    const { schedules } = client.queue(name);
    const id = `schedule-${random.below(3)}`;
    const options = { timeoutMs: 10_000 };
    try {
      const what = random.pick(DEEDS);
      if (what === "add" || what === "ensure") {
        const seconds = random.pick([1, 2, 3, 5, 10]);
        const timing = random.chance(0.5)
          ? { everyMs: seconds * 1_000 + 300 }
          : { cron: `*/${seconds} * * * * *` };
        const body = `${application.lifeName}-${id}-${i} `;
        const asked = {
          ...random.pick([
            {},
            {},
            { unique: id },
            { unique: id, uniqueUntil: "delivery" } as const,
          ]),
          ...(random.chance(0.2) ? { delayMs: random.below(2_000) } : {}),
        };
        const extras = id === "schedule-0" ? { unique: id, ...asked } : asked;
        // The client refuses a deduplication key for a queue that keeps no messages.
        const withoutKey = feedsOnly && { unique: undefined, uniqueUntil: undefined };
        const schedule = { body, ...timing, ...extras, ...withoutKey, ...options };
        if (what === "add") await schedules.add({ id, ...schedule });
        else await schedules.ensure(id, schedule);
        // A new version of the application changes the body but not the timing.
        if (random.chance(0.5)) await schedules.ensure(id, { ...schedule, body: `new-${body}` });
      } else if (what === "remove") await schedules.remove(id, options);
      else await schedules[what](id, options);
      counters.add(`client: schedules: ${what}`);
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      counters.add(`client: schedules: ${error.name} ${error.code}`);
    }
    await application.sleep(random.wait(1_000));
  }
  while (!application.closed) {
    for (const { name } of queues) await removeAll(client, name);
    await application.sleep(500);
  }
}

async function removeAll(client: Client, queue: string): Promise<void> {
  const { schedules } = client.queue(queue);
  try {
    for (const { id } of await schedules.list()) await schedules.remove(id);
  } catch (error) {
    if (!(error instanceof FlowMQError)) throw error;
  }
}
