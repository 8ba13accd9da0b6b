/**
 * Queue actions. Each returns its success message.
 *
 * @module
 */

import { endpoint, fetchJson } from "../api/request.ts";
import { pluralize } from "../format/numbers.ts";

export async function pause(queue: string): Promise<string> {
  await fetchJson(endpoint("POST /v1/queues/{queue}:pause", { queue }));
  return `Paused ${queue}: deliveries are stopped`;
}

export async function resume(queue: string): Promise<string> {
  await fetchJson(endpoint("POST /v1/queues/{queue}:resume", { queue }));
  return `Resumed ${queue}`;
}

export async function purge(queue: string): Promise<string> {
  const { purged } = await fetchJson(endpoint("POST /v1/queues/{queue}:purge", { queue }));
  return `Purged ${pluralize(purged, "message")} from ${queue}`;
}

export async function remove(queue: string): Promise<string> {
  await fetchJson(endpoint("DELETE /v1/queues/{queue}", { queue }));
  return `Deleted ${queue}`;
}

export async function change(queue: string, settings: object): Promise<string> {
  await fetchJson(endpoint("PATCH /v1/queues/{queue}", { queue }), { json: settings });
  return `Saved the settings of ${queue}`;
}
