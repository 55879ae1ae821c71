/** `holdfast test contract` finds commands that break the contract. `test/full/external/` runs it against the recipes. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { checkContract } from "../../src/cli/contract/contract.ts";
import type { Members } from "../../src/cli/contract/members.ts";
import type { ExternalStore } from "../../src/core/model/database/external.ts";
import { parseStatus } from "../../src/runtime/status-output.ts";
import { temporaryDirectory } from "../temporary-directory.ts";
import { externalTopology } from "./external-topology.ts";
import { holdfast } from "./run.ts";

const regions = ["west", "east", "north"];
const store: ExternalStore = {
  name: "crm",
  rpoMs: 5000,
  members: regions.map((region) => ({ name: region, region, address: { host: region, port: 3306 } })),
  commands: { status: "crm", fence: "crm", promote: "crm", rejoin: "crm" },
  listen: {},
  checkEveryMs: 2000,
  downAfterMs: 10_000,
  commandTimeoutMs: 0,
  rejoinTimeoutMs: 0,
};

/** Each defect, the failure that names it, and the primary after the test. */
const defects = {
  none: [/^$/, "west"],
  "no received": [/unverified/, "west"],
  "constant received": [/show a write/, "west"],
  "status hides a stop": [/count as down/, "west"],
  "fence lets writes through": [/west accepts a write after its fence/, "west"],
  "fence ends with a restart": [/after its restart/, "west"],
  "second fence fails": [/fence command failed/, "west"],
  "promote loses a row": [/east has \d+ of \d+ acknowledged rows/, "east"],
  "rejoin does nothing": [/west did not report a lag/, "east"],
  interrupted: [/^$/, "west"],
} as const;

async function runWith(defect: keyof typeof defects) {
  const servers = regions.map((region) => ({ region, role: "replica", rows: 0, isUp: true, source: "west" }));
  const at = (region: string) => servers.find((one) => one.region === region) ?? assert.fail(region);
  at("west").role = "primary";
  const interrupt = new AbortController();
  const members: Members = {
    canStop: true,
    refusal: () => "",
    route: () => undefined,
    async status(region, signal) {
      signal.throwIfAborted();
      const { role, rows, isUp } = at(region);
      if (!isUp && defect !== "status hides a stop")
        return { role: "down", lagMs: null, hasPosition: false, problem: "off" };
      const received = defect === "no received" ? undefined : defect === "constant received" ? 1 : rows;
      return parseStatus(JSON.stringify({ role, lagSeconds: 0, position: rows, received }));
    },
    async change(action, region) {
      const server = at(region);
      if (action === "fence" && server.role === "fenced" && defect === "second fence fails")
        return "the fence command failed";
      if (action === "fence" && defect === "interrupted") interrupt.abort();
      if (action === "promote" && server.role === "replica" && defect === "promote loses a row")
        server.rows -= 1;
      if (action === "rejoin" && defect === "rejoin does nothing") return "";
      const { region: source = "", rows = 0 } = servers.find(({ role }) => role === "primary") ?? {};
      if (action === "rejoin") Object.assign(server, { source, rows });
      server.role = { fence: "fenced", promote: "primary", rejoin: "replica" }[action];
      return "";
    },
    async probe(kind, region) {
      const server = at(region);
      if (kind === "stop" || kind === "start") server.isUp = kind === "start";
      if (kind === "start" && defect === "fence ends with a restart") server.role = "primary";
      if (kind === "write") {
        const isOpen =
          server.role === "primary" || (server.role === "fenced" && defect === "fence lets writes through");
        if (!isOpen) return { kind: "failed", because: "read-only" };
        for (const one of servers)
          if (one === server || (one.role === "replica" && one.source === region)) one.rows += 1;
      }
      return { kind: "done", because: "", output: `${server.rows}\n` };
    },
  };
  const lines: string[] = [];
  const hasPassed = await checkContract(store, members, interrupt.signal, (line) => lines.push(line));
  const primaries = servers
    .filter(({ role, isUp }) => role === "primary" && isUp)
    .map(({ region }) => region);
  return { hasPassed, primaries, failure: lines.find((line) => line.startsWith("FAILED")) ?? "" };
}

test("the contract test names each defect, and leaves one running primary", async () => {
  for (const [defect, [expected, primary]] of Object.entries(defects)) {
    const { hasPassed, primaries, failure } = await runWith(defect as keyof typeof defects);
    assert.deepEqual([hasPassed, primaries], [defect === "none", [primary]], `${defect}: ${failure}`);
    assert.match(failure, expected, defect);
  }
});

test("the contract test runs nothing without --yes, or while an edge serves the data store", async (t) => {
  const cwd = temporaryDirectory(t);
  const edge = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  t.after(() => edge.close());
  await once(edge, "listening");
  const members = ["west", "east"].map((region, n) => ({ region, address: `127.0.0.1:${23_301 + n}` }));
  const listen = { "edge-west": `127.0.0.1:${(edge.address() as AddressInfo).port}` };
  writeFileSync(join(cwd, "holdfast.yaml"), externalTopology({ members, listen }));
  const probes = ["--write", "true", "--count", "true", "--commands", join(cwd, "none.yaml")];
  for (const [args, code, text] of [
    [["crm"], 5, /FAILS OVER crm/],
    [["crm", "--yes"], 5, /edge-west accepts clients/],
    [["shop", "--yes"], 3, /known external data stores: crm/],
  ] as const) {
    const run = await holdfast(["test", "contract", ...args, ...probes], { cwd });
    assert.deepEqual([run.code, run.stdout], [code, ""], run.stderr);
    assert.match(run.stderr, text);
  }
});
