/**
 * The pages that each node has at `/`: they show the cluster, and say why something waits.
 *
 * They use the public HTTP API alone. `api/` sends the requests, `state/` keeps what came of them, `parts/` are what
 * pages are made of, and `pages/` has a file for each page.
 *
 * @module
 */

import { signal } from "@preact/signals";
import { render } from "preact";
import { loginWanted } from "./api/ask.ts";
import { ClusterPage } from "./pages/cluster.tsx";
import { Login } from "./pages/login.tsx";
import { Overview } from "./pages/overview.tsx";
import { QueuePage } from "./pages/queue.tsx";
import { Frame } from "./parts/frame.tsx";
import { follow } from "./state/live.ts";
import { route } from "./state/route.ts";
import { findOut, me } from "./state/session.ts";

/** Why the first request has failed. */
const startupError = signal("");

function Page() {
  const [section, name, tab = "now"] = route.value;
  if (section === "queues" && name !== undefined) return <QueuePage name={name} tab={tab} />;
  return section === "cluster" ? <ClusterPage /> : <Overview />;
}

function Pages() {
  if (loginWanted.value !== undefined) return <Login />;
  if (me.value === undefined) {
    return <p class="waiting">Waiting for the node … {startupError.value}</p>;
  }
  return (
    <Frame>
      <Page />
    </Frame>
  );
}

/** Asks who is there until the node has said it. */
async function begin(): Promise<void> {
  try {
    await findOut();
  } catch (error) {
    startupError.value = (error as Error).message;
    if (loginWanted.value === undefined) setTimeout(begin, 1_000);
  }
}

render(<Pages />, document.body);
void begin();
void follow();
