/**
 * The walls of the house: which room may know which.
 *
 * WALL-1. The core imports the core only, and of npm `yaml`, in `spec`. A stage knows the words, and at most the stage before it.
 * WALL-2. An adapter knows the words, the ports, and npm; never another adapter. `adapters.ts` is the list, `client.ts` a short one
 * for commands that ask an agent.
 * WALL-3. Only the process of an agent, the command line and the lab choose adapters, and only from these lists.
 * WALL-4. `host` is what every process needs of Node and of its package. It knows the words only.
 * WALL-5. What runs beside PostgreSQL (fencer) or in front of everything (edge) carries no more than it needs.
 * WALL-6. A feature imports the runtime and the ports, never the agent or another feature. Its `decisions` are as pure as the core.
 */
import type { Import } from "./imports.ts";

/** Room -> rooms and packages that it may import, besides itself. `npm`: any package; `node:`: any part of Node. */
const mayKnow: Readonly<Record<string, readonly string[]>> = {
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
  runtime: ["core/model", "ports", "zod"],
  ports: ["core/model"],
  host: ["core/model", "node:"],
  "adapters/*": ["core/model", "ports", "host", "node:", "npm"],
  // One layout of an archive, whoever writes it; and the rules by which writes of several regions are joined.
  "adapters/postgres/": ["core/model", "core/archive", "core/active-active", "ports", "host", "node:", "npm"],
  // One wire format of names, whoever asks or answers.
  "adapters/survey/": ["core/model", "core/dns", "ports", "host", "node:"],
  "adapters/client.ts": ["adapters/*"],
  "adapters/adapters.ts": ["core/model", "core/traffic", "ports", "host", "adapters/*", "node:"],
  agent: [
    "core/model",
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
  // Runs in a browser, and shares with the agent what is pure.
  console: ["core/model", "core/review", "decisions", "preact", "preact/hooks", "htm"],
  // Compiled and installed in services: it stands alone.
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
    "host",
    "lab",
    "sim",
    "adapters/adapters.ts",
    "adapters/client.ts",
    "node:",
    "npm",
  ],
};

/** Doors in a wall, each with its reason. */
const doors: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "src/fencer/main.ts": {
    "src/adapters/postgres/server/process/process-tree.ts": "one way to end a member, whoever ends it",
  },
  "src/fencer/socket.ts": {
    "src/adapters/fencer/wire.ts": "both ends of one socket, one text of its format",
  },
  "src/host/network/undici.ts": {
    undici: "the few files of it that every process needs",
  },
  "src/host/network/outbound.ts": {
    undici: "types alone, of what speaks through proxies",
  },
  "src/host/network/external-fetch.ts": {
    undici: "fetch; loaded only by what speaks to services of others",
  },
  "src/adapters/postgres/server/settings/given-settings.ts": {
    "src/core/config/decoding/similar-word.ts": "one measure of what a misspelt word was meant to be",
  },
  "src/sdk/framework-types.ts": {
    express: "types alone, for services that have it",
    fastify: "types alone, for services that have it",
    hono: "types alone, for services that have it",
  },
  "src/lab/dev/sql-transactions.ts": {
    "src/edge/sql/continuity/statement.ts": "`holdfast dev` classifies statements as the edge does",
  },
  "src/lab/reaper.ts": {
    "src/adapters/postgres/server/process/terminate.ts":
      "it must start in an instant, and the list loads every adapter",
  },
};

export function roomOf(file: string): string {
  const [, room = "", second = "", third] = file.split("/");
  if (room === "agent" && second === "process") return "agent/process";
  if (room === "features") return /^decisions(\.ts)?$/.test(third ?? "") ? "decisions" : "features";
  if (room === "core") return third === undefined ? "core" : `core/${second}`;
  if (room === "adapters") return third === undefined ? `adapters/${second}` : `adapters/${second}/`;
  return room;
}

/** null: it may. */
export function whyForbidden(one: Import): string | null {
  return doors[one.from]?.[one.to] ? null : whyWalled(one);
}

/** Permissions that no import uses any more, and rooms without a file. */
export function unusedIn(imports: readonly Import[]): readonly string[] {
  const used = new Set(imports.map(({ from, to, isOurs }) => `${roomOf(from)} ${targetOf(to, isOurs)}`));
  const isUsed = (room: string, target: string) =>
    [...used].some((pair) => {
      const [from = "", to = ""] = pair.split(" ");
      const fromRoom = from === room || (room === "adapters/*" && from.startsWith("adapters/"));
      if (!fromRoom) return false;
      if (target === "npm")
        return !/^(core|ports|host|adapters|agent|features|decisions|runtime|node:)/.test(to);
      return to === target || (target === "adapters/*" && to.startsWith("adapters/"));
    });
  const doorsLeft = Object.entries(doors).flatMap(([from, ways]) =>
    Object.keys(ways)
      .filter((to) => !imports.some((one) => one.from === from && one.to === to && whyWalled(one)))
      .map((to) => `the door from ${from} to ${to}`),
  );
  const permitsLeft = Object.entries(mayKnow).flatMap(([room, known]) =>
    known.filter((target) => !isUsed(room, target)).map((target) => `${room} may know ${target}`),
  );
  return [...doorsLeft, ...permitsLeft];
}

function targetOf(to: string, isOurs: boolean): string {
  return isOurs ? roomOf(to) : to.startsWith("node:") ? "node:" : to;
}

function whyWalled({ from, to, isOurs }: Import): string | null {
  // What is told of the package itself.
  if (to === "package.json" && roomOf(from) === "cli") return null;
  const room = roomOf(from);
  const known = mayKnow[room] ?? (room.startsWith("adapters/") ? mayKnow["adapters/*"] : undefined);
  if (!known)
    return `${from}: the room ${room} is not in test/conventions/import-rules.ts: say there what it may know`;
  if (isOurs && !to.startsWith("src/")) return `${from} reaches out of the house: ${to}`;
  const [own, other] = [from, to].map((file) => /^src\/features\/([^/]+)\//.exec(file)?.[1]);
  if (own && other && own !== other)
    return `${from} imports ${to}: the agent connects features, which never import each other`;
  const target = targetOf(to, isOurs);
  if (target === room) return null;
  const may =
    known.includes(target) ||
    (!isOurs && target !== "node:" && known.includes("npm")) ||
    (target.startsWith("adapters/") && target.endsWith("/") && known.includes("adapters/*"));
  return may ? null : `${from} imports ${to}: ${room} may know ${known.join(", ") || "nothing"}`;
}
