/** Runs the release checks on the executable. */

import { processTest } from "./process_test_case.ts";
import { tryProgram } from "../install/new_user.ts";

processTest(
  "the executable passes the release checks",
  { nodes: 0 },
  ({ shell }) => tryProgram(shell, "flowmq"),
);
