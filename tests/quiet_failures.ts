/**
 * Preloaded before tests, whose jobs fail on purpose. A test of the log calls
 * `muteFailures(false)`.
 *
 * @module
 */

import { muteFailures } from "../client/common/warnings.ts";

muteFailures(true);
