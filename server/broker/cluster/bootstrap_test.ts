import { assertEquals } from "@std/assert";
import { newDisk, randomFrom, runMicrotasks } from "../../../storage/_testing.ts";
import { DataDirectory } from "../../../storage/mod.ts";
import { Bootstrap, type BootstrapState } from "./bootstrap.ts";

const blank = {
  incarnation: "b",
  isBlank: true,
  isLost: false,
  isDiskLow: false,
  level: 1,
  life: 0,
  replicas: [],
};
const lost = {
  incarnation: "l",
  isBlank: false,
  isLost: true,
  isDiskLow: false,
  level: 1,
  life: 0,
  replicas: [],
};
const member = {
  incarnation: "m",
  isBlank: false,
  isLost: false,
  isDiskLow: false,
  level: 1,
  life: 0,
  replicas: [],
};

/** A `Bootstrap` on a new directory, and its decision. */
async function newBootstrap(nodeId: number, prepare?: (directory: DataDirectory) => Promise<void>) {
  const { disk, clock } = newDisk();
  const options = { nodeId, random: randomFrom(nodeId) };
  const directory = await clock.run(DataDirectory.open(disk, "data", options));
  if (prepare !== undefined) await clock.run(prepare(directory));
  const announced: BootstrapState[] = [];
  const identity = { decide: () => directory.setCluster("ours", 1) };
  const bootstrap = new Bootstrap(nodeId, [1, 2, 3], directory, identity, () => {
    announced.push(bootstrap.state);
  });
  let decision: "initial member" | "newcomer" | undefined;
  void bootstrap.isInitialMember.then((isInitialMember) =>
    decision = isInitialMember ? "initial member" : "newcomer"
  );
  return {
    bootstrap,
    directory,
    announced,
    async decision() {
      while (await clock.step());
      await runMicrotasks();
      return decision;
    },
  };
}

Deno.test("the first node bootstraps the cluster when all others are blank, and announces it", async () => {
  const { bootstrap, directory, announced, decision } = await newBootstrap(1);
  bootstrap.onNodeState(2, { ...blank, incarnation: "two" });
  assertEquals(bootstrap.missing, [3]);
  assertEquals(await decision(), undefined);
  bootstrap.onNodeState(3, { ...blank, incarnation: "three" });
  const founders = { 1: directory.meta.incarnation, 2: "two", 3: "three" };
  assertEquals(await decision(), "initial member");
  assertEquals(announced.map((state) => state.founders), [founders]);
  assertEquals([directory.meta.standing, directory.meta.clusterId], ["founding", "ours"]);
});

Deno.test("the first node does not count a node that has disconnected", async () => {
  const { bootstrap, decision } = await newBootstrap(1);
  bootstrap.onNodeState(2, blank);
  bootstrap.lost(2);
  bootstrap.onNodeState(3, blank);
  assertEquals(await decision(), undefined);
});

Deno.test("another node waits for the list of initial members, and finds itself in it", async () => {
  const { bootstrap, directory, decision } = await newBootstrap(2);
  bootstrap.onNodeState(1, blank);
  bootstrap.onNodeState(3, blank);
  assertEquals(await decision(), undefined);
  const founders = { 1: "one", 2: directory.meta.incarnation, 3: "three" };
  bootstrap.onNodeState(1, { ...member, founders });
  assertEquals(await decision(), "initial member");
  assertEquals([directory.meta.standing, directory.meta.founders], ["founding", founders]);
});

Deno.test("a node learns from a joining node that it is an initial member", async () => {
  const initialMember = await newBootstrap(2);
  const founders = {
    1: "one",
    2: initialMember.directory.meta.incarnation,
    3: "of an earlier incarnation",
  };
  const newcomer = await newBootstrap(3);
  newcomer.bootstrap.onNodeState(1, { ...member, founders });
  assertEquals(await newcomer.decision(), "newcomer");
  initialMember.bootstrap.onNodeState(3, {
    ...newcomer.bootstrap.state,
    isBlank: false,
    isDiskLow: false,
    level: 1,
    life: 0,
    replicas: [],
  });
  assertEquals(await initialMember.decision(), "initial member");
});

Deno.test("a node whose incarnation is not among the initial members joins as a new replica", async () => {
  const { bootstrap, decision } = await newBootstrap(1);
  bootstrap.onNodeState(2, blank);
  bootstrap.onNodeState(3, {
    ...member,
    founders: { 1: "of an earlier incarnation", 2: "two", 3: "three" },
  });
  assertEquals(await decision(), "newcomer");
});

Deno.test("a blank node does not bootstrap among nodes that have lost their data", async () => {
  const { bootstrap, decision } = await newBootstrap(1);
  bootstrap.onNodeState(2, lost);
  assertEquals(await decision(), undefined);
  bootstrap.onNodeState(3, blank);
  assertEquals(await decision(), "newcomer");
});

Deno.test("a node that was interrupted during bootstrap resumes it", async () => {
  const founders = { 1: "one", 2: "two", 3: "three" };
  const { decision } = await newBootstrap(1, (directory) => {
    return directory.setLifecycleState("founding", founders);
  });
  assertEquals(await decision(), "initial member");
});

Deno.test("an existing member does not wait", async () => {
  const { decision } = await newBootstrap(1, (directory) => directory.setLifecycleState("member"));
  assertEquals(await decision(), "newcomer");
});
