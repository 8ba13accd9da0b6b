/**
 * The dashboard that each node serves at `/`. It shows the cluster and explains why messages are
 * waiting.
 *
 * It uses only the public HTTP API. `api/` sends requests, `state/` holds the results,
 * `components/` has the shared components, and `pages/` has one file per page.
 *
 * @module
 */

import { signal } from "@preact/signals";
import { render } from "preact";
import { loginReason } from "./api/request.ts";
import { ClusterPage } from "./pages/cluster.tsx";
import { Connections } from "./pages/connections.tsx";
import { Login } from "./pages/login.tsx";
import { Overview } from "./pages/overview.tsx";
import { Policies } from "./pages/policies.tsx";
import { QueuePage } from "./pages/queue.tsx";
import { TopicPage } from "./pages/topic.tsx";
import { Topics } from "./pages/topic_list.tsx";
import { Layout } from "./components/layout.tsx";
import { streamLiveUpdates } from "./state/live.ts";
import { route } from "./state/route.ts";
import { currentUser, loadIdentity } from "./state/session.ts";

/** Why the first request has failed. */
const startupError = signal("");

function Page() {
  const [section, name, tab = "now"] = route.value;
  if (section === "queues" && name !== undefined) return <QueuePage name={name} tab={tab} />;
  if (section === "topics") {
    return name === undefined ? <Topics /> : <TopicPage name={name} key={name} />;
  }
  if (section === "connections") return <Connections />;
  if (section === "policies") return <Policies />;
  return section === "cluster" ? <ClusterPage /> : <Overview />;
}

function Pages() {
  if (loginReason.value !== undefined) return <Login />;
  if (currentUser.value === undefined) {
    return <p class="waiting">Connecting to the node … {startupError.value}</p>;
  }
  return (
    <Layout>
      <Page />
    </Layout>
  );
}

/** Fetches the user's identity, retrying until the node responds. */
async function initialize(): Promise<void> {
  try {
    await loadIdentity();
  } catch (error) {
    startupError.value = (error as Error).message;
    if (loginReason.value === undefined) setTimeout(initialize, 1_000);
  }
}

render(<Pages />, document.body);
void initialize();
void streamLiveUpdates();
