/**
 * Runs every cluster command as users who have a single permission.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { type Client, connect } from "../../mod.ts";
import { type Verb, VERBS } from "../../format/rules/permissions.ts";
import { makeUsedQueue } from "../../tests/cluster/used_queue.ts";
import { type Call, type CommandOutcome, withNode } from "../_testing.ts";
import { commands } from "./mod.ts";
import { addFormerNode } from "../../tests/cluster/former_node.ts";
import { grantUntilAllowed } from "../../tests/cluster/named_permissions.ts";
import { ExitCode } from "../terminal/exit_codes.ts";

/** For commands that only need to see the queue, which any permission on it allows. */
const ALL = [...VERBS];

/**
 * The permissions, besides admin, that allow each command. Q stands for a queue set up by
 * `tests/cluster/used_queue.ts`, for a topic to which it is subscribed, or for a user name.
 */
const ALLOWED_VERBS: Readonly<Record<string, readonly Verb[]>> = {
  "pub Q hello": ["publish"],
  "sub Q --count 1": ["consume"],
  "export Q": ["consume"],
  "queue add Q-new": ["publish", "consume", "manage"],
  "queue add Q-new --lease 1m": ["manage"],
  // A no-op is allowed for any user who can see the queue.
  "queue add Q --history 1h": ALL,
  "queue edit Q --history 1h": ALL,
  "queue edit Q --lease 1m": ["manage"],
  "queue info Q": ALL,
  "queue move Q": ["manage"],
  "queue pause Q": ["manage"],
  "queue resume Q": ["manage"],
  "queue cooldown Q --lift": ["manage"],
  "queue purge Q": ["manage"],
  "queue dlq ls Q": ["consume"],
  // A redrive needs two permissions: it consumes from one queue and publishes to another.
  "queue dlq redrive Q": [],
  // Messages that the user may not publish are not redriven.
  "queue dlq redrive Q --background": [],
  "queue dlq redrives Q": ["consume", "manage"],
  "queue dlq cancel Q": ["consume", "manage"],
  "queue dlq purge Q": ["manage"],
  "queue peek Q": ["consume"],
  "queue replay Q --since 1h": ["manage"],
  "queue rm Q": ["manage"],
  "queue schedule add Q --id weekly --every 168h": ["publish"],
  "queue schedule ls Q": ALL,
  "queue schedule pause Q daily": ["publish", "manage"],
  "queue schedule resume Q daily": ["publish", "manage"],
  "queue schedule rm Q daily": ["publish", "manage"],
  "topic add Q-new": ["manage"],
  "topic add Q": ALL,
  "topic edit Q --auto-delete": ["manage"],
  "topic info Q": ALL,
  "topic rm Q": ["manage"],
  // Subscribing needs two permissions, on the topic and on the target.
  "topic subscribe Q Q --routing-key new": [],
  "topic unsubscribe Q Q": ["manage"],
  "topic route Q": ["publish"],
  "pub topic:Q hello": ["publish"],
  "msg get Q/0/2": ["consume"],
  "msg history Q/0/0": ["consume"],
  "msg promote Q/0/2": ["manage"],
  "msg rm Q/0/2": ["cancel", "manage"],
  "job ls Q": ["consume"],
  // The admin has published this job, so `publish` is not enough.
  "job get Q/0/2": ["consume"],
  "job cancel Q/0/2": ["cancel", "manage"],
  "batch create Q": ["publish"],
  "batch ls Q": ALL,
  "explain Q": ALL,
  "explain Q/0/2": ["consume"],
  "cluster status": ["monitor"],
  "connection ls": ["monitor"],
  "producer rm --user gone": [],
  "quarantine lift --shard 0": [],
  "cluster edit --shards 1": [],
  // Node 2 was already removed, so the command changes nothing.
  "cluster remove 2": [],
  "cluster drain 1 --end": [],
  "cluster upgrade check": ["monitor"],
  "cluster upgrade finish": [],
  "verify": [],
  "backup -": [],
  "backup record-success": [],
  "policy set one --pattern other": [],
  "policy ls --queue Q": ALL,
  "policy info qall": ALL,
  "policy rm one": [],
  "user add Q-new --allow monitor": [],
  "user edit Q --allow monitor": [],
  "user ls": [],
  "token add Q": [],
  "token ls Q": [],
  "token rm Q ID": [],
  "user rm Q": [],
};

/**
 * Commands that are not covered. They use no cluster or start their own, wait for a new node, run
 * for seconds, do not authenticate, or need messages, a batch, a file, a backup, a worker, a
 * connection or a second broker.
 */
const OTHERS =
  /^(serve|dev|demo|bench|simulate|ping|completion|version|request|job wait|connection close|quarantine drop|batch (seal|get|members|wait|cancel)|import|restore|migrate|cluster (add|replace|fork|recover)|config .*|definitions .*|secure .*|log .*|backup check)$/;

/**
 * Runs a test with an admin client, and a function that runs commands as a user, given by name or
 * token.
 */
function withUsers(
  test: (
    admin: Client,
    as: (user: string, command: string) => Promise<CommandOutcome>,
  ) => Promise<void>,
): Promise<void> {
  return withNode(async (call: Call, server) => {
    const token = (await call("user add admin --allow admin")).stdout.trim();
    await using admin = await connect(server, { token });
    await addFormerNode(admin);
    const tokens = new Map([["admin", token]]);
    for (const verb of VERBS.filter((verb) => verb !== "admin")) {
      tokens.set(verb, (await admin.users.add(verb, [`${verb}=q*`, `${verb}=topic:q*`])).token);
    }
    await admin.policies.set("qall", { pattern: "q*" });
    tokens.set("nobody", (await admin.users.add("nobody", ["publish=other"])).token);
    await test(
      admin,
      (user, command) => call(`${command} FLOWMQ_TOKEN=${tokens.get(user) ?? user}`),
    );
  });
}

/** Creates a topic, and subscribes the queue of the same name to it. */
async function makeTopic(admin: Client, name: string): Promise<void> {
  await admin.topics.create(name);
  await admin.topic(name).subscribe(name);
}

Deno.test("each command is allowed with its permission, and denied without it", () =>
  withUsers(async (admin, as) => {
    let queues = 0;
    /** Creates what a command refers to, and returns its command line. */
    const prepare = async (command: string): Promise<string> => {
      const name = `q${++queues}`;
      if (/^(user|token) /.test(command)) {
        const { user } = await admin.users.add(name, ["publish"]);
        return command.replace("ID", user.tokens[0]!.hash).replace(" Q", ` ${name}`);
      }
      if (command.includes("Q")) await makeUsedQueue(admin, name);
      if (command.includes("topic")) await makeTopic(admin, name);
      return command.replaceAll("Q", name);
    };
    const found: Record<string, Verb[]> = {};
    for (const command of Object.keys(ALLOWED_VERBS)) {
      found[command] = [];
      let words: string | undefined;
      for (const verb of VERBS) {
        words ??= await prepare(command);
        const { code, stderr } = await as(verb, words);
        assert(code === ExitCode.ok || code === ExitCode.refused, `${verb}: ${words}: ${stderr}`);
        // A denied command changes nothing, so the next user can try the same one.
        if (code === ExitCode.refused) continue;
        found[command].push(verb);
        words = undefined;
      }
    }
    const wanted = Object.entries(ALLOWED_VERBS).map(([command, allowedVerbs]) =>
      [command, VERBS.filter((verb) => verb === "admin" || allowedVerbs.includes(verb))] as const
    );
    assertEquals(found, Object.fromEntries(wanted));
    const names = commands.filter(({ hidden }) => hidden !== true).map(({ name }) => name);
    const isTried = (name: string) =>
      OTHERS.test(name) ||
      Object.keys(ALLOWED_VERBS).some((command) => `${command} `.startsWith(`${name} `));
    assertEquals(names.filter((name) => !isTried(name)), ["queue ls", "topic ls", "top"]);
  }));

Deno.test("granting the permission that a denial names allows each command", () =>
  withUsers(async (admin, as) => {
    const others = ["import Q", "sub Q --no-ack --count 1", "request Q hello"];
    const onQueues = Object.keys(ALLOWED_VERBS).filter((command) =>
      /^(?!user|token).*Q/.test(command)
    );
    await Promise.all([...onQueues, ...others].map(async (command, index) => {
      const name = `q${index}`;
      await makeUsedQueue(admin, name);
      if (command.includes("topic")) await makeTopic(admin, name);
      // The worker ends when the client closes.
      if (command.startsWith("request")) void admin.queue(name).work(() => "reply");
      const granted = await grantUntilAllowed(admin, command, async (token) => {
        const { code, stderr } = await as(token, command.replaceAll("Q", name));
        return code === ExitCode.refused ? stderr.join("\n") : undefined;
      });
      assert(granted.length > 0 && !granted.includes("admin"), `${command}: ${granted}`);
    }));
  }));

Deno.test("no command reveals whether a queue exists to a user without permissions on it", () =>
  withUsers(async (admin, as) => {
    await makeUsedQueue(admin, "there");
    await makeTopic(admin, "there");
    const lists = ["queue ls", "topic ls"];
    for (const command of [...Object.keys(ALLOWED_VERBS), ...lists]) {
      const [there, missing] = await Promise.all(["there", "missing"].map(async (queue) => {
        const { code, stdout, stderr } = await as("nobody", command.replaceAll("Q", queue));
        return { code, stdout, stderr: stderr.join("\n").replaceAll(queue, "Q") };
      }));
      assertEquals(there, missing, command);
      assertEquals([there!.code === ExitCode.ok, there!.stdout], [lists.includes(command), ""]);
    }
  }));
