/**
 * The entry point of the single-file program. Worker threads run the same file, and the URL
 * fragment selects their role.
 *
 * @module
 */

// Read the fragment from `location`, which only workers have, because Deno strips it from
// import.meta.url in node_modules.
switch (globalThis.location?.hash) {
  case "#shard_worker.ts":
    await import("../../server/broker/threads/shard_worker.ts");
    break;
  case "#seed_worker.ts":
    await import("../../tests/simulation/seed_worker.ts");
    break;
  default:
    await (await import("../../main.ts")).main();
}
