/**
 * Import this before tests that use real files or listeners. A node loads the C library once, and
 * never closes it. If that happened during a test, the resource sanitizer would report a leak.
 *
 * @module
 */

import { canCallLibc, giveBackMemory } from "../lib/runtime/platforms/deno_libc.ts";

if (canCallLibc()) giveBackMemory();
