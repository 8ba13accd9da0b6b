import { assert, assertEquals } from "@std/assert";
import type { Overview } from "../../server/ports/http/common/overview.ts";
import type { LiveNodeStats, LiveQueueStats } from "../../server/ports/http/common/shapes.ts";
import { visibleLength } from "../terminal/format.ts";
import { renderColors } from "../terminal/safe_text.ts";
import { paintFor } from "../terminal/terminal.ts";
import { drawTop, pageRowsOf, type TopView } from "./draw_top.ts";
import { applyKey, INITIAL_STATE, type TopState } from "./top_state.ts";
import { queuesInOrder } from "./queue_order.ts";

const plain = paintFor(false);
const atMs = Date.parse("2026-05-01T12:00:00Z");

function queue(name: string, numbers: Partial<LiveQueueStats> = {}): LiveQueueStats {
  return {
    name,
    condition: numbers.paused ? "paused" : "busy",
    paused: false,
    ready: 0,
    leased: 0,
    delayed: 0,
    retrying: 0,
    failedAttempts: 0,
    dead: 0,
    consumers: 0,
    published: 0,
    acked: 0,
    rates: { published: 0, acked: 0, failed: 0 },
    ...numbers,
  };
}

function node(id: number, told: Partial<LiveNodeStats> = {}): LiveNodeStats {
  const own = { version: "1.2.3", uptimeMs: 7_500_000, memoryBytes: 120 << 20, isDiskLow: false };
  return {
    id,
    address: `127.0.0.${id}:7400`,
    connected: true,
    leads: 1,
    state: "up",
    diskFreeBytes: 50 * 2 ** 30,
    ...own,
    ...told,
  };
}

function viewOf(
  queues: readonly LiveQueueStats[],
  { nodes = [node(1), node(2), node(3)], ...more }: Partial<Overview & TopView> = {},
): TopView {
  const overview: Overview = {
    atMs,
    monotonicMs: 0,
    tookMs: 0,
    countedUntilMs: 0,
    untilMs: 0,
    queues: new Map(queues.map((one) => [one.name, one])),
    nodes,
    shards: more.shards ?? { count: 3, leaderless: [] },
    findings: more.findings ?? [],
  };
  const told = { cluster: undefined, problem: undefined, reasons: undefined };
  return { clusterId: "5d41402a", ...told, overview, ...more };
}

const some = [
  queue("orders", {
    ready: 12_030,
    leased: 40,
    delayed: 5,
    dead: 17,
    consumers: 4,
    oldestAt: "2026-05-01T11:58:00Z",
    rates: { published: 120.5, acked: 80, failed: 0 },
  }),
  queue("mails", { ready: 3, oldestAt: "2026-04-28T12:00:00Z" }),
  queue("reports", {
    paused: true,
    ready: 1_234_567,
    rates: { published: 0.2, acked: 0, failed: 0 },
  }),
];

const terminal = { columns: 80, rows: 24 };

Deno.test("top fills a terminal of 80 × 24", () => {
  const lines = drawTop(
    viewOf(some, { reasons: ["mails/0/0 is ready, but its partition has no consumer"] }),
    { ...INITIAL_STATE, selected: "mails" },
    terminal,
    plain,
  );
  assertEquals(lines.map((line) => line.trimEnd()), [
    "flowmq top  cluster 5d41402a  3 nodes  3 shards",
    "in 121/s  out 80.0/s  1,246,600 ready  40 leased  5 delayed  3 queues",
    "node  state  leads  version  disk free   memory     uptime",
    "1     up         1  1.2.3     50.0 GiB  120 MiB  2 h 5 min",
    "2     up         1  1.2.3     50.0 GiB  120 MiB  2 h 5 min",
    "3     up         1  1.2.3     50.0 GiB  120 MiB  2 h 5 min",
    "",
    "  queue                  READY leased delayed  dead oldest  in/s out/s consumers",
    "  reports paused          1.2M      0       0     0      -   0.2     0         0",
    "  orders                 12030     40       5    17     2m   121  80.0         4",
    "> mails                      3      0       0     0     3d     0     0         0",
    ...Array(9).fill(""),
    "mails/0/0 is ready, but its partition has no consumer.",
    "",
    "",
    "↑↓ select  ←→ sort  r reverse  / search  q quit",
  ]);
});

Deno.test("top shows cluster problems", () => {
  const nodes = [node(1), node(2, { isDiskLow: true, diskFreeBytes: 2 ** 20 }), {
    id: 3,
    address: null,
    connected: false,
    leads: 0,
  }];
  const view = viewOf(some, {
    nodes,
    shards: { count: 4, leaderless: [1, 3] },
    problem: "Cannot get the counts of all queues within 10000 ms",
  });
  const lines = drawTop(view, INITIAL_STATE, terminal, plain);
  assertEquals(
    lines[0],
    "flowmq top  cluster 5d41402a  3 nodes, unreachable: 3  4 shards, no leader: 1, 3",
  );
  assertEquals(lines.slice(3, 6), [
    "1     up               1  1.2.3     50.0 GiB  120 MiB  2 h 5 min",
    "2     up               1  1.2.3     1.00 MiB  120 MiB  2 h 5 min",
    "3     unreachable      0  -                -        -          -",
  ]);
  assertEquals(lines.at(-4), "Cannot get the counts of all queues within 10000 ms");
});

Deno.test("top shows the worst finding, and marks stalled queues", () => {
  const view = viewOf([queue("jobs", { ready: 5, consumers: 1, condition: "stalled" })], {
    findings: [
      { kind: "split", severity: "critical", message: "There are two clusters." },
      { kind: "clock", severity: "warning", message: "A clock is wrong." },
    ],
  });
  const lines = drawTop(view, INITIAL_STATE, terminal, plain);
  assertEquals(lines[6], "There are two clusters.");
  assert(lines[8]!.startsWith("  jobs stalled "), lines[8]);
});

Deno.test("top lists unhealthy nodes first", () => {
  const nodes = Array.from({ length: 9 }, (_, i) => node(i + 1, i === 7 ? { state: "down" } : {}));
  const lines = drawTop(viewOf(some, { nodes }), INITIAL_STATE, terminal, plain);
  assertEquals(lines.slice(3, 7).map((line) => line.slice(0, 30).trimEnd()), [
    "8     down       1  1.2.3",
    "1     up         1  1.2.3",
    "2     up         1  1.2.3",
    "and 6 other nodes, all healthy",
  ]);
});

Deno.test("top shows the page with the selected queue", () => {
  const many = Array.from({ length: 10_000 }, (_, i) => queue(`q${i}`, { ready: i }));
  const view = viewOf(many);
  const pageRows = pageRowsOf(view, terminal);
  const first = drawTop(view, INITIAL_STATE, terminal, plain);
  assertEquals(
    [pageRows, first[8]!.slice(0, 8), first.at(-1)!.slice(-14)],
    [11, "  q9999 ", "1–11 of 10,000"],
  );
  const last = drawTop(view, { ...INITIAL_STATE, selected: "q4" }, terminal, plain);
  assertEquals(last.find((line) => line.startsWith(">"))?.slice(0, 5), "> q4 ");
  assertEquals(last.at(-1)!.slice(-21), "9,989–9,999 of 10,000");
});

Deno.test("a narrow terminal drops numeric columns to keep the names", () => {
  const lines = drawTop(viewOf(some), INITIAL_STATE, { columns: 50, rows: 8 }, plain);
  assertEquals(lines.slice(0, 2).map((line) => line.trimEnd()), [
    "  queue          READY leased delayed  dead oldest",
    "  reports paused  1.2M      0       0     0      -",
  ]);
});

Deno.test("top fits any terminal size", () => {
  const long = queue("an order that has a very long name 漢字 ".repeat(6), {
    ready: 1e15,
    dead: 1e7,
  });
  const view = viewOf([...some, long], {
    problem: "No node answers. ".repeat(20),
    reasons: ["x ".repeat(500)],
  });
  for (const paint of [plain, paintFor(true)]) {
    for (const columns of [1, 20, 60, 80, 200]) {
      for (const rows of [1, 2, 5, 11, 12, 24, 60]) {
        for (
          const state of [INITIAL_STATE, { ...INITIAL_STATE, chosen: long.name, isTyping: true }]
        ) {
          const lines = drawTop(view, state, { columns, rows }, paint);
          assertEquals(lines.length, rows);
          for (const line of lines) assert(visibleLength(line) <= columns, `${columns}: ${line}`);
        }
      }
    }
  }
});

Deno.test("top escapes user-controlled text", () => {
  const nasty = "x\n\x1b[2J\u202e";
  const view = viewOf([queue(nasty, { ready: 1 })], { reasons: [`Client ${nasty} holds it`] });
  const lines = drawTop(view, { ...INITIAL_STATE, selected: nasty }, terminal, plain);
  assertEquals(lines.filter((line) => /\p{C}/u.test(line)), []);
  assert(
    lines.some((line) => line.includes("Client x \\u001b[2J\\u202e holds it.")),
    lines.join("\n"),
  );
});

Deno.test("top uses colors only if they are enabled", () => {
  const view = viewOf(some, { nodes: [node(1, { connected: false })] });
  const hasColours = (isColoured: boolean) => {
    const lines = drawTop(view, INITIAL_STATE, terminal, paintFor(isColoured));
    return renderColors(lines.join("")).includes("\x1b[31m");
  };
  assertEquals([hasColours(false), hasColours(true)], [false, true]);
});

/** Applies a sequence of key presses. A single letter types itself. */
function press(state: TopState, ...keys: string[]): TopState {
  const { overview } = viewOf(some);
  return keys.reduce((state, key) => {
    const names = queuesInOrder(overview!, state).map(({ name }) => name);
    const isText = [...key].length === 1;
    return applyKey(state, { name: isText ? "" : key, text: isText ? key : "" }, names, 2);
  }, state);
}

Deno.test("keys select a queue, the sort order and the search", () => {
  const chosen = (...keys: string[]) => press(INITIAL_STATE, ...keys).selected;
  assertEquals(
    [chosen("down"), chosen("down", "down"), chosen("end"), chosen("end", "pageup")],
    ["reports", "orders", "mails", "reports"],
  );
  assertEquals(chosen("down", "up", "up"), "reports");
  const shown = (...keys: string[]) =>
    queuesInOrder(viewOf(some).overview!, press(INITIAL_STATE, ...keys)).map(({ name }) => name);
  assertEquals(shown(), ["reports", "orders", "mails"]);
  assertEquals(shown("left"), ["mails", "orders", "reports"]);
  assertEquals(shown("left", "r"), ["reports", "orders", "mails"]);
  assertEquals(shown("r"), ["mails", "orders", "reports"]);
  // Sorted by oldest message. `reports` has no `oldestAt`, so it comes last.
  assertEquals(shown("right", "right", "right", "right"), ["mails", "orders", "reports"]);
  assertEquals(shown("/", "R", "x", "backspace"), ["orders", "reports"].toReversed());
  assertEquals(shown("/", "R", "return", "r"), ["orders", "reports"]);
  assertEquals(shown("/", "R", "escape"), ["reports", "orders", "mails"]);
});

Deno.test("q quits top, except while typing a search", () => {
  assertEquals(press(INITIAL_STATE, "q").hasQuit, true);
  const searching = press(INITIAL_STATE, "/", "q");
  assertEquals([searching.hasQuit, searching.search], [false, "q"]);
  assertEquals(press(searching, "ctrl-c").hasQuit, true);
});
