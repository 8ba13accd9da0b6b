/**
 * The program, with an exception planted in the purge of the queue `bad`.
 *
 * @module
 */

import { main } from "../../main.ts";
import { plantCommandBug, purges } from "../cluster/planted_bug.ts";

plantCommandBug(purges("bad"));
await main();
