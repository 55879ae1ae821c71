/** Enforces the import rules and the coding conventions of the repository. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { moduleOf, unusedIn, whyForbidden } from "./import-rules.ts";
import { circlesIn, importsOf } from "./imports.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));

interface Text {
  readonly file: string;
  readonly text: string;
}

/** Tracked and untracked files, except those in `.gitignore`. */
const all: readonly Text[] = execFileSync("git", ["ls-files", "-co", "--exclude-standard", "-z"], {
  cwd: root,
  encoding: "utf8",
  maxBuffer: 16 * 1024 * 1024,
})
  .split("\0")
  .filter((file) => file !== "" && existsSync(join(root, file)))
  .map((file) => ({ file, text: readFileSync(join(root, file), "utf8") }));

const isCode = ({ file }: Text) => /\.(ts|tsx|mjs)$/.test(file);
const isWritten = ({ file }: Text) => !file.includes("/generated/");
const code = all.filter(isCode).filter(isWritten);
const sources = code.filter(({ file }) => file.startsWith("src/"));

/** Every match of `pattern` outside comments. */
function found(texts: readonly Text[], pattern: RegExp): string[] {
  return texts.flatMap(({ file, text }) =>
    withoutComments(text)
      .split("\n")
      .flatMap((line, index) => (pattern.test(line) ? [`${file}:${index + 1}: ${line.trim()}`] : [])),
  );
}

/** Preserves line numbers. A `//` inside a string also cuts off the line, which no rule depends on. */
function withoutComments(text: string): string {
  return text
    .replace(/\/\*[\s\S]*?\*\//g, (comment) => comment.replace(/[^\n]/g, ""))
    .replace(/\/\/.*$/gm, "");
}

/** Sources of nondeterminism: clocks, randomness, timers, promises and the process. */
const nondeterminism =
  /\bDate\b(?!\.UTC)|\bMath\.random\b|\bset(Timeout|Interval|Immediate)\b|\bqueueMicrotask\b|(?<![\w.])performance\.|(?<![\w.])process\.(?!ts\b)[a-z]|\bcrypto\b|\bPromise\b|\basync\b|\bawait\b/;

test("every module imports only what the import rules allow", () => {
  const forbidden = sources
    .flatMap(({ file, text }) => importsOf(file, text))
    .map(whyForbidden)
    .filter((why) => why !== null);
  assert.deepEqual(forbidden, []);
});

test("every permission and exception in the import rules is used", () => {
  assert.deepEqual(unusedIn(sources.flatMap(({ file, text }) => importsOf(file, text))), []);
});

test("files have no import cycles, including type imports", () => {
  assert.deepEqual(circlesIn(code.flatMap(({ file, text }) => importsOf(file, text))), []);
});

test("the entries of each directory have no import cycles", () => {
  const imports = sources.flatMap(({ file, text }) => importsOf(file, text)).filter(({ isOurs }) => isOurs);
  const directoryPaths = new Set(sources.flatMap(({ file }) => foldersOf(file)));
  const circles = [...directoryPaths].flatMap((parent) => {
    const entryOf = (file: string) => parent + (file.slice(parent.length).split("/")[0] ?? "");
    const between = imports
      .filter(({ from, to }) => from.startsWith(parent) && to.startsWith(parent))
      .map((one) => ({ ...one, from: entryOf(one.from), to: entryOf(one.to) }))
      .filter(({ from, to }) => from !== to);
    return circlesIn(between);
  });
  assert.deepEqual(circles, []);
});

test("only demo, drill and lab commands load the lab", () => {
  const loads = new Map(
    sources.map(({ file, text }) => [
      file,
      importsOf(file, text.replace(/^import type [^;]*;/gm, "").replace(/\bimport\(/g, "later(")),
    ]),
  );
  const rehearses = /^src\/(lab\/|cli\/(lab\/|commands\/(demo|dev|drill|lab|practice)\.ts))/;
  const begins = /^src\/(cli\/commands\/\w|(edge|fencer|agent\/process)\/main\.ts)/;
  const loaded = new Set([...loads.keys()].filter((file) => begins.test(file) && !rehearses.test(file)));
  for (const file of loaded) for (const { to } of loads.get(file) ?? []) loaded.add(to);
  assert.ok(loaded.has("src/cli/connect.ts"));
  assert.deepEqual(
    [...loaded].filter((file) => rehearses.test(file)),
    [],
  );
});

/** `src/edge/sql/gate/gate.ts`: `src/`, `src/edge/` and `src/edge/sql/`. */
function foldersOf(file: string): readonly string[] {
  const parts = file.split("/").slice(0, -1);
  return parts.map((_, at) => `${parts.slice(0, at + 1).join("/")}/`);
}

test("no source directory has more than 40 files, except the one with a file for each command", () => {
  const directories = Map.groupBy(sources, ({ file }) => dirname(file));
  directories.delete("src/cli/commands");
  assert.deepEqual(
    [...directories].filter(([, files]) => files.length > 40).map(([directory]) => directory),
    [],
  );
});

test("every relative import names an existing file", () => {
  const missing = code
    .flatMap(({ file, text }) => importsOf(file, text))
    .filter(({ to, isOurs }) => isOurs && !existsSync(join(root, to)))
    .map(({ from, to }) => `${from} imports ${to}`);
  assert.deepEqual(missing, []);
});

test("the core and the decisions of features use no clock, randomness, timer, promise or process", () => {
  const core = sources.filter(({ file }) => file.startsWith("src/core/") || moduleOf(file) === "decisions");
  assert.deepEqual(found(core, nondeterminism), []);
});

test("features, the runtime and the lease loop take time from the Clock port, and write through the runtime", () => {
  const simulated = sources.filter(({ file }) =>
    /^src\/(features\/|runtime\/|agent\/(agent\.ts|(loop|history|wiring)\/))/.test(file),
  );
  const realTime =
    /\bDate\.now\b|\bset(Timeout|Interval|Immediate)\b|\bperformance\.|\bAbortSignal\.timeout\b|node:timers/;
  assert.deepEqual(found(simulated, realTime), []);
  // The lease machine decides for itself what an unknown outcome means.
  const writers = sources.filter(({ file }) => /^src\/(features\/|agent\/(?!loop\/))/.test(file));
  assert.deepEqual(found(writers, /\.compareAndSwap\(/), []);
});

test("no decision depends on the text of a Holdfast message", () => {
  // Adapters and the lab parse the output of other programs.
  const deciding = sources.filter(({ file }) =>
    /^src\/(core|features|runtime|agent|edge|fencer|cli|console)\//.test(file),
  );
  const byWords = [
    /\b(because|why|holding|problem)\??\.(includes|startsWith|endsWith)\(\s*(["`]|$)/,
    /[a-z]\/i?\.test\((\w+\.)*(because|why|holding|problem)\)/,
    // Matches a phrase of several words that code searches for in a message, or compares with one.
    /\b(text|detail|message|measured|advice)\??\.(includes|startsWith|endsWith)\(["`][a-z]+ [a-z]/,
    /\b(because|why|holding|problem|text|detail|measured|what) [!=]== ["`][a-z:]+ [a-z$]/,
  ];
  assert.deepEqual(
    byWords.flatMap((pattern) => found(deciding, pattern)),
    [],
  );
});

test("the simulator uses only virtual time and seeded randomness", () => {
  const simulator = sources.filter(({ file }) => file.startsWith("src/sim/") && file !== "src/sim/run.ts");
  assert.deepEqual(found(simulator, nondeterminism), []);
});

test("every file opens with a sentence that states its purpose", () => {
  const mute = code.filter(({ text }) => !/^(#!.*\n\/\/ |\/\*\*(\n \*)? )\S[^\n]{15,}/.test(text));
  assert.deepEqual(
    mute.map(({ file }) => file),
    [],
  );
});

test("no file has a default export, an enum or a namespace", () => {
  assert.deepEqual(
    found(code, /^\s*export default\b|^\s*(export |declare )*(const )?enum \w|^\s*(export )?namespace \w/),
    [],
  );
});

test("no file has a vague name such as utils", () => {
  const vague = /(^|[-.])(utils?|helpers?|managers?|impl|misc|common|stuff)([-.]|$)/i;
  assert.deepEqual(
    code.map(({ file }) => file).filter((file) => vague.test(basename(file))),
    [],
  );
});

test("only the adapter lists and the SDK entry point re-export", () => {
  const barrels = code.filter(({ file, text }) => {
    if (/^src\/(sdk\/sdk|adapters\/(adapters|client))\.ts$/.test(file)) return false;
    return /^export \*|^export (type )?\{[^}]*\} from/m.test(text) || basename(file) === "index.ts";
  });
  assert.deepEqual(
    barrels.map(({ file }) => file),
    [],
  );
});

const tests = code.filter(({ file }) => file.endsWith(".test.ts"));

test("every test title states a fact, and is unique in its file", () => {
  const bad = tests.flatMap(({ file, text }) => {
    const names = [
      ...text.matchAll(/^\s*(?:void |await )?(?:test|thoroughTest|inCluster)\(\s*"((?:[^"\\]|\\.)+)"/gm),
    ].map(([, name]) => name ?? "");
    const vague = names.filter((name) => /\bshould\b|\bworks$/.test(name) || name.split(/\s+/).length < 3);
    const twice = names.filter((name, index) => names.indexOf(name) !== index);
    return [...vague, ...twice].map((name) => `${file}: ${name}`);
  });
  assert.deepEqual(bad, []);
});

test("no test is marked skip, only or todo", () => {
  const others = tests.filter(({ file }) => file !== "test/conventions/conventions.test.ts");
  assert.deepEqual(
    found(others, /\b(test|it|describe|suite)\.(skip|only|todo)\(|\b(only|todo|skip): true\b/),
    [],
  );
});

test("nothing that is committed names the machine that it was written on, or a registry", () => {
  // Assembled from parts, so that this file does not contain them.
  const hosts = [
    ["registry", "npmjs"],
    ["registry", "yarnpkg"],
    ["proxy", "golang"],
  ].map((parts) => parts.join("."));
  // With a subdirectory, because the checkout may have a path that a guide uses too, such as /app.
  const forbidden = [...hosts, ...["src/", "test/", "bench/", "scripts/"].map((each) => join(root, each))];
  const escaped = forbidden.map((name) => name.replace(/\W/g, "\\$&"));
  const pattern = new RegExp(`(?<![\\w.~-])(${escaped.join("|")})`);
  const named = all.flatMap(({ file, text }) =>
    text
      .split("\n")
      .flatMap((line, index) => (pattern.test(line) ? [`${file}:${index + 1}: ${line.trim()}`] : [])),
  );
  assert.deepEqual(named, []);
});

/** GitHub's anchors: lower case, hyphens for spaces, and no other punctuation. */
function anchorsOf(markdown: string): ReadonlySet<string> {
  const headings = markdown.replace(/^```[\s\S]*?^```/gm, "").matchAll(/^#+ (.+)$/gm);
  return new Set(
    [...headings].map(([, heading = ""]) =>
      heading
        .toLowerCase()
        .replace(/[^\p{L}\p{N} _-]/gu, "")
        .replaceAll(" ", "-"),
    ),
  );
}

/** The broken links of a page. */
function deadLinks({ file, text }: Text, textOf: (file: string) => string | null): string[] {
  const links = [...text.replace(/^```[\s\S]*?^```/gm, "").matchAll(/\]\((?!https?:|mailto:)([^)\s]*)\)/g)];
  return links.flatMap(([, link = ""]) => {
    const [path = "", anchor] = link.split("#");
    const target = path === "" ? text : textOf(join(dirname(file), path));
    if (target === null) return [`${file}: ${link}`];
    return anchor === undefined || anchorsOf(target).has(anchor) ? [] : [`${file}: ${link}`];
  });
}

test("every link between pages resolves", () => {
  const textOf = (file: string) => {
    const path = join(root, file);
    if (!existsSync(path)) return null;
    return file.endsWith(".md") ? readFileSync(path, "utf8") : "";
  };
  assert.deepEqual(
    all.filter(({ file }) => file.endsWith(".md")).flatMap((page) => deadLinks(page, textOf)),
    [],
  );
});

test("every source file that a page or a comment names exists", () => {
  const isThere = (name: string) => all.some(({ file }) => file === name || file.endsWith(`/${name}`));
  const gone = all
    .filter(({ file }) => /\.(md|ts)$/.test(file))
    .flatMap(({ file, text }) =>
      [...text.matchAll(/`((?:[\w-]+\/)*[a-z][\w-]*(?:\.test)?\.(?:ts|mjs))`/g)]
        .filter(([, name = ""]) => !isThere(name))
        .map(([, name]) => `${file}: ${name}`),
    );
  assert.deepEqual(gone, []);
});

test("the lock file names no registry", () => {
  const lock = readFileSync(join(root, "package-lock.json"), "utf8");
  // Workspace packages are resolved by their directory.
  const { packages } = JSON.parse(lock) as {
    packages: Record<string, { resolved?: string; integrity?: string; optional?: boolean; os?: string[] }>;
  };
  const own = Object.keys(packages).filter((path) => !path.includes("node_modules"));
  const fetched = Object.entries(packages).filter(
    ([path, { resolved = "" }]) => !own.includes(path) && !own.includes(resolved),
  );
  assert.deepEqual(
    fetched.filter(([, { resolved }]) => resolved !== undefined),
    [],
  );
  // Optional packages of other platforms may be listed by name only: see scripts/complete-lock.mjs.
  const unproven = fetched.filter(([, { integrity, optional, os }]) => !integrity && !(optional && os));
  assert.deepEqual(unproven, []);
});

/** While `npm pack` runs, that script has another name (`scripts/build.mjs`), and may be committed with it. */
test("an installation from git runs the build", () => {
  const committed = execFileSync("git", ["show", "HEAD:package.json"], { cwd: root, encoding: "utf8" });
  assert.match(committed, /"prepare": /);
});

test("each of these rules detects a violation", () => {
  const violation = (from: string, to: string) =>
    whyForbidden({ from, to, isOurs: /^(src|test)\/|^package\.json$/.test(to) });
  for (const [from, to] of [
    ["src/core/judge/judge.ts", "src/core/decide/claim.ts"],
    ["src/core/judge/judge.ts", "node:fs"],
    ["src/core/judge/judge.ts", "yaml"],
    ["src/core/decide/claim.ts", "src/core/machine/state.ts"],
    ["src/adapters/etcd/etcd.ts", "src/adapters/sqlite/sqlite.ts"],
    ["src/adapters/etcd/etcd.ts", "src/core/traffic/accept.ts"],
    ["src/agent/agent.ts", "src/adapters/adapters.ts"],
    ["src/features/plans/effects.ts", "src/agent/parts.ts"],
    ["src/features/plans/effects.ts", "src/features/restore/decisions.ts"],
    ["src/features/restore/decisions.ts", "src/features/restore/effects.ts"],
    ["src/features/plans/decisions/run.ts", "src/runtime/runtime.ts"],
    ["src/runtime/controller.ts", "src/features/plans/record.ts"],
    ["src/cli/cli.ts", "src/adapters/sqlite/sqlite.ts"],
    ["src/lab/world.ts", "src/adapters/postgres/server/process/process-tree.ts"],
    ["src/lab/world.ts", "test/run.ts"],
    ["src/fencer/main.ts", "zod"],
    ["src/sdk/sdk.ts", "src/core/model/id.ts"],
    ["src/sdk/hono.ts", "hono"],
    ["src/sim/world.ts", "node:fs"],
    ["src/nowhere/file.ts", "src/core/model/id.ts"],
  ] as const)
    assert.notEqual(violation(from, to), null, `${from} -> ${to}`);
  for (const [from, to] of [
    ["src/core/judge/judge.ts", "src/core/observe/window.ts"],
    ["src/core/config/decoding/read.ts", "yaml"],
    ["src/adapters/adapters.ts", "src/adapters/etcd/etcd.ts"],
    ["src/fencer/main.ts", "src/adapters/postgres/server/process/process-tree.ts"],
    ["src/cli/cli.ts", "package.json"],
  ] as const)
    assert.equal(violation(from, to), null, `${from} -> ${to}`);

  const source =
    'import type { A } from "./b.ts";\nimport {\n  c,\n} from "../d.ts";\nexport { e } from "zod";\nawait import(' +
    '"./f.ts");\n';
  const imports = importsOf("src/x/a.ts", source);
  assert.deepEqual(
    imports.map(({ to }) => to),
    ["src/x/b.ts", "src/d.ts", "zod", "src/x/f.ts"],
  );
  const back = importsOf("src/x/b.ts", 'import type { Z } from "./a.ts";');
  assert.deepEqual(circlesIn([...imports, ...back]), [["src/x/a.ts", "src/x/b.ts", "src/x/a.ts"]]);

  for (const line of [
    "Date.now()",
    "new Date()",
    "Math.random()",
    "setTimeout(f, 1)",
    "process.env.X",
    "async () => 1",
    "performance.now()",
  ])
    assert.deepEqual(found([{ file: "a", text: line }], nondeterminism), [`a:1: ${line}`]);
  assert.deepEqual(
    found([{ file: "a", text: "/* Date */ // Math.random()\nthis.process.kill();" }], nondeterminism),
    [],
  );

  const page = {
    file: "docs/a.md",
    text: "# A `b`: c\n[x](#a-b-c) [y](#b) [z](b.md#d) [w](c.md) [v](https://x)",
  };
  assert.deepEqual(
    deadLinks(page, (file) => (file === "docs/b.md" ? "## D\n" : null)),
    ["docs/a.md: #b", "docs/a.md: c.md"],
  );
});
