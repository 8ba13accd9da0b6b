/**
 * A relay process that sends itself SIGKILL before or after one of its statements.
 *
 * Arguments: the FlowMQ server, the PostgreSQL URL, and the number of points to pass first.
 *
 * @module
 */

import pg from "npm:pg@8.23.1";
import { connect } from "../../mod.ts";

const [server, connectionString, point] = Deno.args;
const pool = new pg.Pool({ connectionString });
let passed = 0;

function pass(): void {
  if (passed++ === Number(point)) Deno.kill(Deno.pid, "SIGKILL");
}

const client = await connect(server!);
await client.relay({
  dialect: "postgres",
  batchSize: 10,
  leaseMs: 1,
  // A poll during a slow publish would add statements, and so move the points.
  pollMs: 3_600_000,
  async query(sql, values) {
    pass();
    const result = await pool.query(sql, values);
    pass();
    return result;
  },
});
