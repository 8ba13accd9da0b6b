/**
 * Preloaded before a property test to make it deterministic and to disable shrinking.
 *
 * @module
 */

import * as fc from "fast-check";
import "../load_libc.ts";

fc.configureGlobal({ seed: 1, endOnFailure: true });
