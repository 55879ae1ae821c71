/** A command that changes something exits with 0 only after it has observed the result. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, test } from "node:test";
import { exit } from "../../src/cli/exit.ts";
import { requireTopology } from "../../src/cli/topology/topology-file.ts";
import { secretsView, statusView } from "../agent/api/fake-handlers.ts";
import { temporaryDirectory } from "../temporary-directory.ts";
import { writeOneRegion } from "./one-region.ts";
import { runHere } from "./run-here.ts";

/** Start of a request line -> the responses in turn, of which the last repeats. null: the connection is reset. */
type Script = Record<string, (object | null)[]>;
let script: Script = {};

const agent = createServer((request, response) => {
  const [, queue = []] =
    Object.entries(script).find(([start]) => `${request.method} ${request.url}`.startsWith(start)) ?? [];
  const next = queue.length > 1 ? queue.shift() : queue[0];
  if (next) response.setHeader("content-type", "application/json").end(JSON.stringify(next));
  else response.destroy();
});
await new Promise<void>((resolve) => agent.listen(0, "127.0.0.1", resolve));
const home = temporaryDirectory();
const file = join(home, "holdfast.yaml");
const { port } = agent.address() as AddressInfo;
writeOneRegion(home, {
  name: "shop",
  leaseProfile: "fast",
  ports: { agent: port, origin: 8001, http: 8002, admin: 8003 },
});
for (const name of ["token", "holdfast.key"])
  writeFileSync(join(home, name), "t".repeat(43), { mode: 0o600 });
after(() => {
  agent.close().closeAllConnections();
});

/** Also checks that the command has asked until it got the last response of each route. */
async function expectExit(code: number, command: string, responses: Script): Promise<void> {
  script = { "GET /v1/status": [statusView], ...responses };
  const run = await runHere([...command.split(" "), "--topology", file, "--token-file", join(home, "token")]);
  assert.equal(run.code, code, run.stdout + run.stderr);
  assert.deepEqual(
    Object.keys(script).filter((route) => script[route]?.length !== 1),
    [],
  );
}

const text = readFileSync(file, "utf8");
const old = { region: "west", number: 0, digest: "old", text: text.replace("99%", "98%"), rollout: null };
const rollout = { number: 1, regions: ["west"], reached: 1, confirmWithinMs: 0, ended: null };
const open = { ...old, number: 1, digest: requireTopology(file).topology.digest, text, rollout };
const rolledBack = { ...open, rollout: { ...rollout, ended: { how: "taken-back", because: "a test" } } };

test("apply starts a rollout although no agent responded to its first query", () =>
  expectExit(exit.failed, `apply ${file}`, {
    "GET /v1/topology": [null, old, rolledBack],
    "POST /v1/topology": [old, open],
  }));

test("a repeated apply reports the outcome of the rollout in progress", () =>
  expectExit(exit.failed, `apply ${file}`, {
    "GET /v1/topology": [open, open, rolledBack],
    "POST /v1/topology": [open],
  }));

test("apply --take-back waits until agents run the earlier topology", () =>
  expectExit(exit.ok, "apply --take-back", {
    "GET /v1/topology": [open, rolledBack, rolledBack, old],
    "POST /v1/topology": [rolledBack],
  }));

const accepted = { "POST /v1/secrets": [{ number: 0, because: "" }] };

test("`tls retire` is refused without a rotation, and is idempotent after one", async () => {
  await expectExit(exit.refused, "tls retire", { ...accepted, "GET /v1/secrets": [secretsView] });
  const retired = { ...secretsView, number: 3, last: { number: 3, did: "retire authority" } };
  await expectExit(exit.ok, "tls retire", { ...accepted, "GET /v1/secrets": [retired] });
});

test("rotate is refused while the old secret of an earlier rotation is valid", () =>
  expectExit(exit.refused, "tls rotate", {
    ...accepted,
    "GET /v1/secrets": [{ ...secretsView, alsoBefore: ["authority"] }],
  }));

test("a password rotation waits for a primary", () => {
  const views = [false, false, false, true].map((isPrimary) => ({
    ...secretsView,
    secrets: [{ name: "holdfast", digest: "d" }],
    members: [{ dataStore: "db", isPrimary, isInForce: isPrimary }],
  }));
  return expectExit(exit.ok, "secrets rotate replicator", { ...accepted, "GET /v1/secrets": views });
});

test("secrets fetch fails if no agent responds", () =>
  expectExit(exit.unreachable, `secrets fetch --secrets-dir ${home}`, {}));

test("degrade waits for the edges", () => {
  const views = [["west"], ["west"], []].map((waitsFor) => ({
    ...statusView,
    services: [{ name: "orders", level: 1 }],
    routing: { waitsFor },
  }));
  const order = { service: "orders", order: { level: 1, forMs: 0 } };
  return expectExit(exit.ok, "degrade orders --level 1", {
    "GET /v1/status": views,
    POST: [order],
    PUT: [order],
  });
});

test("confirm reports the outcome of the confirmed request", () => {
  const request = { id: "r", kind: "switchover", ifEpoch: 0, status: "pending", detail: "" };
  return expectExit(exit.refused, "confirm r", {
    POST: [request],
    "GET /v1/requests": [{ ...request, status: "refused" }],
  });
});
