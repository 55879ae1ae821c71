/**
 * The import rules: which module may import which.
 *
 * - The core imports only the core, and `yaml` in `config`. A stage imports `core/model` and at most the previous stage.
 * - An adapter never imports another adapter. `adapters.ts` lists them all, and `client.ts` the few that client commands
 *   need.
 * - Only the agent's process, the command line and the lab choose adapters, and only from those lists.
 * - `host` has the Node utilities of all processes, and imports only `core/model`.
 * - The fencer and the edge load as little as possible.
 * - A feature imports the runtime and the ports, never the agent or another feature. Its `decisions` are as pure as the core.
 */
import type { Import } from "./imports.ts";

/** The modules and packages that each module may import. `npm` means any package, and `node:` any built-in module. */
const allowedImports: Readonly<Record<string, readonly string[]>> = {
  "core/model": [],
  "core/config": ["core/model", "yaml"],
  "core/observe": ["core/model"],
  "core/judge": ["core/model", "core/observe"],
  "core/decide": ["core/model"],
  "core/act": ["core/model"],
  "core/review": ["core/model"],
  "core/lease": ["core/model"],
  "core/traffic": ["core/model"],
  "core/sql": ["core/model"],
  "core/dns": ["core/model", "core/traffic"],
  "core/auth": ["core/model"],
  "core/active-active": ["core/model"],
  "core/archive": ["core/model"],
  "core/machine": [
    "core/model",
    "core/observe",
    "core/judge",
    "core/decide",
    "core/act",
    "core/review",
    "core/lease",
    "core/traffic",
  ],
  decisions: ["core/model", "core/review", "core/archive", "core/auth", "core/machine"],
  features: [
    "core/auth",
    "core/traffic",
    "core/model",
    "core/config",
    "core/review",
    "core/machine",
    "decisions",
    "runtime",
    "ports",
    "host",
    "node:",
    "npm",
  ],
  runtime: ["core/model", "ports", "host", "zod"],
  ports: ["core/model"],
  host: ["core/model", "node:"],
  "adapters/*": ["core/model", "ports", "host", "node:", "npm"],
  // The archive layout and the active-active conflict rules each have one implementation.
  "adapters/postgres/": ["core/model", "core/archive", "core/active-active", "ports", "host", "node:", "npm"],
  // DNS clients and servers share one codec.
  "adapters/survey/": ["core/model", "core/dns", "ports", "host", "node:"],
  "adapters/client.ts": ["adapters/*"],
  "adapters/adapters.ts": ["core/model", "core/traffic", "ports", "host", "adapters/*", "node:"],
  agent: [
    "core/model",
    "core/dns",
    "core/traffic",
    "core/config",
    "core/observe",
    "core/lease",
    "core/review",
    "core/auth",
    "decisions",
    "features",
    "runtime",
    "core/machine",
    "ports",
    "host",
    "node:",
    "npm",
  ],
  // The process around an agent chooses the adapters.
  "agent/process": [
    "core/model",
    "core/config",
    "core/archive",
    "core/machine",
    "agent",
    "decisions",
    "features",
    "runtime",
    "ports",
    "host",
    "adapters/adapters.ts",
    "node:",
    "npm",
  ],
  fencer: ["core/model", "host", "node:"],
  edge: ["core/model", "core/observe", "core/traffic", "core/sql", "core/dns", "host", "node:", "npm"],
  // Runs in a browser, and shares only pure code with the agent.
  console: [
    "core/model",
    "core/review",
    "core/auth",
    "decisions",
    "preact",
    "preact/hooks",
    "htm",
    "minisearch",
  ],
  // Compiled and installed in services, so it has no dependencies.
  sdk: ["node:"],
  sim: ["core/model", "core/observe", "core/traffic", "core/sql", "core/machine"],
  lab: [
    "core/model",
    "core/review",
    "core/config",
    "core/machine",
    "ports",
    "agent",
    "features",
    "host",
    "adapters/adapters.ts",
    "node:",
    "npm",
  ],
  cli: [
    "core/model",
    "core/observe",
    "core/config",
    "core/review",
    "core/auth",
    "core/archive",
    "decisions",
    "core/machine",
    "agent",
    "features",
    "agent/process",
    // A recovery works on the control store itself, without an agent.
    "runtime",
    "ports",
    "host",
    "lab",
    "sim",
    "adapters/adapters.ts",
    "adapters/client.ts",
    "node:",
    "npm",
  ],
};

/** Exceptions for single imports, each with its reason. */
const exceptions: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "src/core/config/warnings/warnings.ts": {
    "src/core/traffic/service.ts": "a warning about routes must use the rule that edges use",
  },
  "src/fencer/main.ts": {
    "src/adapters/postgres/server/process/process-tree.ts": "one way to end a member, whoever ends it",
  },
  "src/fencer/socket.ts": {
    "src/adapters/fencer/wire.ts": "both ends of one socket, one text of its format",
  },
  "src/host/network/undici.ts": {
    undici: "types alone",
    ...Object.fromEntries(
      [
        "api/index",
        "core/connect",
        "dispatcher/agent",
        "dispatcher/dispatcher",
        "dispatcher/pool",
        "dispatcher/proxy-agent",
      ].map((file) => [`undici/lib/${file}.js`, "the few files of it that every process needs"]),
    ),
  },
  "src/host/network/outbound.ts": {
    undici: "types alone, of what speaks through proxies",
  },
  "src/host/network/external-fetch.ts": {
    undici: "fetch; loaded only by what speaks to services of others",
  },
  "src/adapters/postgres/server/settings/user-settings.ts": {
    "src/core/config/decoding/similar-word.ts": "one measure of what a misspelt word was meant to be",
  },
  "src/sdk/framework-types.ts": {
    express: "types alone, for services that have it",
    fastify: "types alone, for services that have it",
    hono: "types alone, for services that have it",
  },
  "src/lab/dev/sql-transactions.ts": {
    "src/edge/sql/continuity/statement.ts": "`holdfast dev` classifies statements as the edge does",
    "src/edge/sql/continuity/replay-rules.ts": "and predicts which of them the edge replays",
  },
  "src/lab/reaper.ts": {
    "src/adapters/postgres/server/process/terminate.ts":
      "it must start in an instant, and the list loads every adapter",
  },
};

export function moduleOf(file: string): string {
  const [, module = "", second = "", third] = file.split("/");
  if (module === "agent" && second === "process") return "agent/process";
  if (module === "features") return /^decisions(\.ts)?$/.test(third ?? "") ? "decisions" : "features";
  if (module === "core") return third === undefined ? "core" : `core/${second}`;
  if (module === "adapters") return third === undefined ? `adapters/${second}` : `adapters/${second}/`;
  return module;
}

/** Returns null if the import is allowed. */
export function whyForbidden(one: Import): string | null {
  return exceptions[one.from]?.[one.to] ? null : violationOf(one);
}

/** Permissions and exceptions that no import uses any more. */
export function unusedIn(imports: readonly Import[]): readonly string[] {
  const used = new Set(imports.map(({ from, to, isOurs }) => `${moduleOf(from)} ${targetOf(to, isOurs)}`));
  const isUsed = (module: string, target: string) =>
    [...used].some((pair) => {
      const [from = "", to = ""] = pair.split(" ");
      const fromModule = from === module || (module === "adapters/*" && from.startsWith("adapters/"));
      if (!fromModule) return false;
      if (target === "npm")
        return !/^(core|ports|host|adapters|agent|features|decisions|runtime|node:)/.test(to);
      return to === target || (target === "adapters/*" && to.startsWith("adapters/"));
    });
  const unusedExceptions = Object.entries(exceptions).flatMap(([from, ways]) =>
    Object.keys(ways)
      .filter((to) => !imports.some((one) => one.from === from && one.to === to && violationOf(one)))
      .map((to) => `the exception from ${from} to ${to}`),
  );
  const unusedPermissions = Object.entries(allowedImports).flatMap(([module, known]) =>
    known.filter((target) => !isUsed(module, target)).map((target) => `${module} may import ${target}`),
  );
  return [...unusedExceptions, ...unusedPermissions];
}

function targetOf(to: string, isOurs: boolean): string {
  return isOurs ? moduleOf(to) : to.startsWith("node:") ? "node:" : to;
}

function violationOf({ from, to, isOurs }: Import): string | null {
  // The command line reads the package's metadata.
  if (to === "package.json" && moduleOf(from) === "cli") return null;
  const module = moduleOf(from);
  const known =
    allowedImports[module] ?? (module.startsWith("adapters/") ? allowedImports["adapters/*"] : undefined);
  if (!known)
    return `${from}: the module ${module} is not in test/conventions/import-rules.ts: say there what it may import`;
  if (isOurs && !to.startsWith("src/")) return `${from} imports a file outside src: ${to}`;
  const [own, other] = [from, to].map((file) => /^src\/features\/([^/]+)\//.exec(file)?.[1]);
  if (own && other && own !== other)
    return `${from} imports ${to}: the agent connects features, which never import each other`;
  const target = targetOf(to, isOurs);
  if (target === module) return null;
  const may =
    known.includes(target) ||
    (!isOurs && target !== "node:" && known.includes("npm")) ||
    (target.startsWith("adapters/") && target.endsWith("/") && known.includes("adapters/*"));
  return may ? null : `${from} imports ${to}: ${module} may import ${known.join(", ") || "nothing"}`;
}
