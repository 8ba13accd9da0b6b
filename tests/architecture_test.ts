/**
 * Enforces the architecture: the allowed imports between folders, and the APIs that pure folders
 * may not use.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { exists } from "../cli/terminal/paths.ts";
import { fromFileUrl, repositoryRoot as root } from "./paths.ts";
import { hasPropertyTests, listFiles } from "./runner/test_files.ts";

/**
 * The folders, or single files, that each folder may import. `types` lists those allowed only for
 * type imports.
 */
const allowed: Record<string, { readonly any: string[]; readonly types: string[] }> = {
  runtime: { any: [], types: [] },
  text: { any: [], types: [] },
  raft: { any: [], types: [] },
  format: { any: [], types: [] },
  queue: { any: ["format"], types: [] },
  // The log stores Raft's entries, but does not run its algorithm.
  storage: { any: ["runtime", "raft/state/types.ts"], types: ["raft", "format"] },
  wire: { any: ["runtime", "format"], types: ["raft"] },
  health: { any: ["text", "format"], types: ["wire"] },
  client: { any: ["runtime", "text", "format", "wire", "health"], types: [] },
  broker: { any: ["runtime", "text", "raft", "format", "queue", "storage", "wire"], types: [] },
  http: { any: ["runtime", "text", "format", "wire", "health", "client"], types: ["broker"] },
  amqp: { any: ["runtime", "text", "format", "wire", "health", "client"], types: ["broker"] },
  testing: { any: ["runtime", "format", "client", "broker", "mod.ts"], types: [] },
  // The dashboard runs in a browser, and uses only a node's public API.
  dashboard: { any: ["text", "format", "health"], types: ["client", "http"] },
  // Only `flowmq simulate` loads the simulator from tests/, on demand.
  cli: {
    any: [
      ...["runtime", "text", "raft", "format", "queue", "storage", "wire", "health", "client"],
      ...["broker", "http", "amqp", "mod.ts"],
    ],
    types: ["tests"],
  },
};

/** The directories that only group folders. */
const PARENTS = ["lib/", "server/ports/", "server/"];

/** The name of the folder that contains a path. */
function folderOf(path: string): string {
  const parent = PARENTS.find((one) => path.startsWith(one)) ?? "";
  return path.slice(parent.length).split("/")[0]!;
}

function pathOf(folder: string): string {
  return PARENTS.map((parent) => parent + folder).find((path) => exists(root + path)) ?? folder;
}

interface Import {
  readonly specifier: string;
  readonly names: readonly string[];
  readonly isType: boolean;
}

function sources(folder: string): string[] {
  return sourcesIn(pathOf(folder));
}

function sourcesIn(directory: string): string[] {
  return [...Deno.readDirSync(root + directory)].flatMap((entry) => {
    const path = `${directory}/${entry.name}`;
    if (entry.isDirectory) return sourcesIn(path);
    return /\.tsx?$/.test(path) && !/_(test|bench|testing)\.ts$/.test(path) ? [path] : [];
  });
}

function withoutComments(text: string): string {
  return text.replace(/\/\*[\s\S]*?\*\//g, "").replace(/^\s*\/\/.*$/gm, "");
}

function importsOf(text: string): Import[] {
  const pattern = /^(?:import|export)\s+(type\s+)?([^;]*?)\s*from\s+"([^"]+)"/gm;
  return [...withoutComments(text).matchAll(pattern)].map(([, type, clause, specifier]) => {
    const names = (clause!.match(/\{([\s\S]*)\}/)?.[1] ?? clause!).split(",")
      .map((name) => name.trim()).filter((name) => name !== "");
    return {
      specifier: specifier!,
      names: names.filter((name) => !name.startsWith("type ")),
      isType: type !== undefined,
    };
  });
}

/** Folders in which type-only imports also count toward cycles. */
const strict = ["runtime", "text", "health", "client"];

/** The paths of the source files that a file imports. */
function importedBy(path: string): string[] {
  return importsOf(Deno.readTextFileSync(root + path)).flatMap(({ specifier, names, isType }) => {
    const isNeeded = !isType && names.length > 0 || strict.includes(folderOf(path));
    if (!specifier.startsWith(".") || !isNeeded) return [];
    return [fromFileUrl(new URL(specifier, `file://${root}${path}`)).slice(root.length)];
  });
}

Deno.test("there are no import cycles", () => {
  const circles: string[] = [];
  const finished = new Set<string>();
  const follow = (path: string, way: readonly string[]): void => {
    if (way.includes(path)) circles.push([...way.slice(way.indexOf(path)), path].join(" > "));
    if (way.includes(path) || finished.has(path)) return;
    for (const next of importedBy(path)) follow(next, [...way, path]);
    finished.add(path);
  };
  for (const path of [...Object.keys(allowed).flatMap(sources), "main.ts"]) follow(path, []);
  assertEquals(circles, []);
});

Deno.test("imports point one way", () => {
  const offences: string[] = [];
  for (const [folder, { any, types }] of Object.entries(allowed)) {
    for (const path of sources(folder)) {
      for (const { specifier, names, isType } of importsOf(Deno.readTextFileSync(root + path))) {
        if (!specifier.startsWith(".")) {
          // Code imported by URL has no import map, so packages need full specifiers. The client
          // may use only two small libraries.
          const isProgram = ["broker", "http", "amqp", "cli"].includes(folder);
          const isForTests = path.includes("/_");
          const known = isProgram
            ? /^(npm|jsr|node):/
            : folder === "dashboard"
            ? /^(preact(\/hooks)?|@preact\/signals|uplot)$/
            : /^(npm:(cbor-x|@noble\/hashes)@|node:)/;
          if (!isForTests && !known.test(specifier)) {
            offences.push(`${path}: ${specifier}`);
          }
          continue;
        }
        const target = fromFileUrl(new URL(specifier, `file://${root}${path}`)).slice(root.length);
        const other = folderOf(target);
        if (other === folder || any.includes(other) || any.includes(target)) continue;
        const isOnlyTypes = isType || names.length === 0;
        if (!isOnlyTypes || !types.includes(other)) offences.push(`${path}: ${specifier}`);
      }
    }
  }
  assertEquals(offences, []);
});

Deno.test("only server/, cli/, testing/ and tests import from server/, even types", () => {
  const paths = listFiles().filter((path) =>
    /\.[jt]sx?$/.test(path) && !/^(server|cli|testing|tests)\/|_test\.ts$/.test(path)
  );
  assert(paths.includes("packaging/compile.ts") && paths.includes("client/client.ts"));
  const serverImport = /(from |import ?\(?)"(\.\.?\/)+server\//;
  assertEquals(paths.filter((path) => serverImport.test(Deno.readTextFileSync(root + path))), []);
});

Deno.test("amqp/, http/ and cli/ import the client only through its entry points", () => {
  const entryPoints = ["client/mod.ts", "client/internal.ts", "client/basics.ts"];
  const offences = ["amqp", "http", "cli"].flatMap(sources).flatMap((path) =>
    importsOf(Deno.readTextFileSync(root + path))
      .map(({ specifier }) => specifier.replace(/^(\.\.\/)+/, ""))
      .filter((target) => target.startsWith("client/") && !entryPoints.includes(target))
      .map((target) => `${path}: ${target}`)
  );
  assertEquals(offences, []);
});

/** The listed modules, from top to bottom, each with its entry file. */
const modules = new Map(
  [
    ...Deno.readTextFileSync(`${root}docs/internals/modules.md`)
      .matchAll(/^- `([\w/]+)\/` \(`(\w+\.tsx?)`\): \S/gm),
  ]
    .map(([, module, begin]) => [module!, begin!]),
);

Deno.test("modules import only lower modules, and stay small", () => {
  const order = [...modules.keys()];
  const moduleOf = (path: string) => path.slice(0, path.lastIndexOf("/"));
  const offences: string[] = [];
  for (const folder of new Set(order.map(folderOf))) {
    // Skip a folder's `mod.ts`, which re-exports from all its modules, and test code such as the
    // queue machine's model.
    const paths = sources(folder).filter((path) =>
      path !== `${pathOf(folder)}/mod.ts` && !path.includes("/_")
    );
    for (const [module, files] of Map.groupBy(paths, moduleOf)) {
      if (!modules.has(module)) {
        offences.push(`${module} is not a module listed in docs/internals/modules.md`);
      }
      if (files.length > 25) offences.push(`${module} has ${files.length} files`);
    }
    for (const path of paths) {
      for (const { specifier } of importsOf(Deno.readTextFileSync(root + path))) {
        if (!specifier.startsWith(".")) continue;
        const target = fromFileUrl(new URL(specifier, `file://${root}${path}`)).slice(root.length);
        if (folderOf(target) !== folder) continue;
        if (order.indexOf(moduleOf(target)) < order.indexOf(moduleOf(path))) {
          offences.push(`${path}: ${specifier}`);
        }
      }
    }
  }
  assertEquals(offences, []);
  assertEquals([...modules].filter(([module, begin]) => !exists(`${root}${module}/${begin}`)), []);
});

/** The source files and Node.js modules that importing some files loads, including themselves. */
function loadedBy(...paths: string[]): Set<string> {
  const loaded = new Set(paths);
  for (const path of loaded) {
    if (path.startsWith("node:")) continue;
    for (const { specifier, isType } of importsOf(Deno.readTextFileSync(root + path))) {
      if (isType) continue;
      if (specifier.startsWith("node:")) loaded.add(specifier);
      if (!specifier.startsWith(".")) continue;
      loaded.add(fromFileUrl(new URL(specifier, `file://${root}${path}`)).slice(root.length));
    }
  }
  return loaded;
}

Deno.test("an HTTP port without requests loads neither the client nor a handler", () => {
  const unused = /^client\/client\.ts$|^server\/ports\/http\/(api|sqs|health|dashboard)\/mod\.ts$/;
  assertEquals([...loadedBy("server/ports/http/mod.ts")].filter((path) => unused.test(path)), []);
});

Deno.test("a node loads no other command, unused port, client or Node.js module", () => {
  const loaded = loadedBy(
    "main.ts",
    "cli/commands/serve.ts",
    "cli/flags/config_file.ts",
    "cli/node/serve_node.ts",
    "server/broker/threads/shard_worker.ts",
  );
  assert(loaded.has("server/broker/node/node.ts") && loaded.has("cli/commands/serve.ts"));
  const unused = [
    /^node:/,
    /^(server\/ports\/(amqp|dashboard)|testing|tests)\//,
    // The systemd watchdog shares the readiness checks.
    /^server\/ports\/http\/(?!health\/readiness\.ts$)/,
    /^cli\/(backup|bench|demo|local_cluster|messages|top|workers)\//,
    /^cli\/commands\/(?!serve\.ts$)/,
    /^client\/(client\.ts$|(cluster|consume|publish|worker)\/)/,
  ];
  assertEquals([...loaded].filter((path) => unused.some((pattern) => pattern.test(path))), []);
});

Deno.test("a standalone command imports no other command, and version no protocol", () => {
  const paths = ["queue/pub", "queue/sub", "queue/request", "ping", "version"]
    .map((name) => `cli/commands/${name}.ts`);
  for (const path of paths) {
    const loaded = [...loadedBy("main.ts", path)];
    assertEquals(loaded.filter((other) => other.startsWith("cli/commands/")), [path]);
  }
  const loaded = [...loadedBy("main.ts", "cli/commands/version.ts")];
  assertEquals(loaded.filter((path) => /^(node:|client\/|lib\/wire\/mod\.ts)/.test(path)), []);
});

Deno.test("the program starts without loading the broker", () => {
  const loaded = loadedBy("main.ts", "cli/commands/mod.ts");
  const parts = [
    "server/ports/amqp/codec/frames.ts",
    "server/broker/node/node.ts",
    "server/queue/machine/machine.ts",
    "raft/core.ts",
    "storage/shard/shard_store.ts",
  ];
  assertEquals(parts.filter((path) => loaded.has(path)), [], "see cli/node/lazy_imports.ts");
  assertEquals(parts.filter((path) => !exists(root + path)), []);
});

Deno.test("the client loads neither the test broker nor its internal entry point", () => {
  const loaded = loadedBy("mod.ts");
  assert(loaded.has("client/client.ts"));
  const serverOnly =
    /^(testing|server\/broker|storage|lib\/runtime\/memory)\/|^client\/internal\.ts$/;
  assertEquals([...loaded].filter((path) => serverOnly.test(path)), []);
});

Deno.test("raft/, format/, queue/ and health/ have no I/O, clock, randomness or async", () => {
  const forbidden =
    /\bDeno\.|\bDate\b|\bMath\.random\b|\bsetTimeout\b|\bsetInterval\b|\bqueueMicrotask\b|\basync\b|\bawait\b(?!\()|\bPromise\b|\bperformance\b|\bfetch\b|\bcrypto\b/;
  const offences: string[] = [];
  for (const path of ["raft", "format", "queue", "health"].flatMap(sources)) {
    const lines = withoutComments(Deno.readTextFileSync(root + path)).split("\n");
    for (const line of lines) if (forbidden.test(line)) offences.push(`${path}: ${line.trim()}`);
  }
  assertEquals(offences, []);
});

Deno.test("only the runtimes and the command line use Deno, clocks and randomness", () => {
  const forbidden =
    /\bDeno\.(?!errors)|\bDate\.now\b|\bMath\.random\b|\bsetTimeout\(|\bperformance\b/;
  const runtimes = /^lib\/runtime\/platforms\/deno_\w+\.ts$|_build\.ts$/;
  const offences: string[] = [];
  for (const folder of ["runtime", "text", "storage", "wire", "client", "broker", "amqp"]) {
    for (const path of sources(folder)) {
      if (runtimes.test(path)) continue;
      const text = withoutComments(Deno.readTextFileSync(root + path))
        .replaceAll(/[cC]lock\.setTimeout\(/g, "").replaceAll(/^\s*setTimeout\(callback/gm, "");
      for (const line of text.split("\n")) {
        if (forbidden.test(line)) offences.push(`${path}: ${line.trim()}`);
      }
    }
  }
  assertEquals(offences, []);
});

Deno.test("a node binds ports only where it checks their security", () => {
  const binds = /\blistenOn\(|runtime\.listen\(/;
  const paths = ["broker", "http", "amqp"].flatMap((folder) => sources(folder))
    .filter((path) => binds.test(withoutComments(Deno.readTextFileSync(root + path))));
  assertEquals(paths.sort(), [
    "server/broker/common/listen_error.ts",
    "server/broker/node/node.ts",
    // A thread repeats the hosts and the TLS of the ports that the node has checked.
    "server/broker/threads/shard_thread.ts",
  ]);
});

Deno.test("the client reports invalid arguments with lib/wire/format/argument_errors.ts", () => {
  const paths = ["client", "wire"].flatMap(sources)
    .filter((path) => /new (Type|Range)Error\(/.test(Deno.readTextFileSync(root + path)));
  // Any other `TypeError` or `RangeError` counts as a bug, for which the HTTP API returns 500.
  assertEquals(paths.sort(), [
    "client/consume/received_message.ts",
    "lib/wire/format/argument_errors.ts",
  ]);
});

Deno.test("HTTP handlers collect whole lists of queues and topics in turns", () => {
  const collectors = sources("http").map((path) => [path, Deno.readTextFileSync(root + path)])
    .filter(([, text]) => /\.(queues|queueReports|(queues|topics)\.list)\(/.test(text!));
  assert(collectors.length > 0);
  for (const [path, text] of collectors) assert(/\b(collectInTurn|listing)\(/.test(text!), path);
});

Deno.test("the import check finds the expected imports", () => {
  const [first, second] = importsOf(
    'import { a, type B } from "./x.ts";\nexport type { C } from "../y.ts";',
  );
  assertEquals(first, { specifier: "./x.ts", names: ["a"], isType: false });
  assert(second?.isType);
});

Deno.test("both packages have one version", async () => {
  const read = async (name: string) => JSON.parse(await Deno.readTextFile(root + name));
  assertEquals((await read("package.json")).version, (await read("deno.json")).version);
});

Deno.test("libraries have one version", () => {
  const texts = ["deno.json", ...Object.keys(allowed).flatMap(sources)]
    .map((path) => Deno.readTextFileSync(root + path));
  const libraries = texts.join("\n").matchAll(/"npm:([^@"]+)@([^"/]+)/g);
  const versions = Map.groupBy(libraries, ([, name]) => name!);
  for (const [name, found] of versions) {
    assertEquals(new Set(found.map(([, , version]) => version)).size, 1, name);
  }
});

Deno.test("every property is awaited, so that its failure fails its test", () => {
  const files = listFiles().filter(hasPropertyTests);
  assert(files.length > 50);
  for (const path of files) {
    const text = Deno.readTextFileSync(root + path);
    const [, named = ""] = /\{([^}]*)\} from "fast-check"/.exec(text) ?? [];
    const name = /\bassert(?: as (\w+))?/.exec(named)?.findLast(Boolean) ?? "fc\\.assert";
    assertEquals(text.match(RegExp(`.*(?<!await |[\\w.])${name}\\(`, "g")), null, path);
  }
});
