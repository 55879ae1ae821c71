/** Calls every OpenAPI route with every role, and compares the results with the guide's table. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { openApi } from "../../../src/agent/api/routes.ts";
import { type Action, rules } from "../../../src/core/auth/rules.ts";
import { roles } from "../../../src/core/model/access/users.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import { compareTable } from "./guide.ts";
import { openRegion, openSharedStore } from "./region.ts";

const request = { dataStore: "orders-db", toRegion: "west", ifEpoch: 7, by: "x", why: "a test" };
const question = { from: "central", dataStore: "orders-db", epoch: 7, revision: 1 };
/** Operation -> action -> a body that requests this action. Operations without a body need no entry. */
const bodies: Readonly<Record<string, Readonly<Partial<Record<Action, object>>>>> = {
  submit: Object.fromEntries(
    ["switchover", "failback", "approve", "allow-data-loss", "reseed", "restart", "restore"].map((kind) => [
      kind,
      { ...request, kind, ...(kind === "restore" && { restore: { to: 1 } }) },
    ]),
  ),
  drain: { drain: { percent: 0, by: "x" } },
  startRun: {
    drain: { plan: "leave west", maintenance: {}, by: "x" },
    "run-plan": { plan: "leave west", by: "x" },
  },
  answerRun: { "run-plan": { answer: "stop", by: "x" }, "approve-step": { answer: "approve", by: "x" } },
  changeReview: { review: { add: "note", text: "a test", by: "x" } },
  settle: { review: { why: "a test", by: "x" } },
  settleVersion: { review: { act: "leave", by: "x" } },
  fileDrill: {
    review: { at: 1, failure: "region-kill", text: "a test", outcome: "met", version: "0.2.0", by: "x" },
  },
  injectFault: {
    "inject-fault": {
      id: "one",
      region: "west",
      forMs: 1000,
      by: "x",
      why: "a test",
      fault: { kind: "primary-crash", dataStore: "orders-db", epoch: 1 },
    },
  },
  purgeCache: { purge: { service: null, by: "x" } },
  requestBackup: { "back-up": { dataStore: "orders-db", place: "far", by: "x" } },
  stopFault: { "stop-drill": { by: "x" } },
  queue: { queue: { ticket: "t", kind: "restart", dataStores: [], places: [] } },
  cancelOperation: { cancel: { by: "x" } },
  signEvidence: { review: { sums: `${"0".repeat(64)}  index.html\n`, n: 1, hash: "x", by: "x" } },
  acknowledge: { acknowledge: { by: "x" } },
  silence: { silence: { by: "x", why: "planned work", forMs: 60_000 } },
  tryNotifier: { acknowledge: { by: "x" } },
  level: { degrade: { level: 1, by: "x" } },
  changeSecrets: {
    "rotate-passwords": { act: "rotate", name: "app", after: 0, by: "x" },
    "change-trust": { act: "rotate", name: "token", after: 0, by: "x" },
  },
  changeTopology: {
    apply: { act: "apply", text: "x", after: "", by: "x" },
    "end-apply": { act: "take-back", number: 1, by: "x" },
    "try-apply": { act: "try", text: "x" },
  },
  changePeople: {
    "manage-people": { act: "remove", name: "nobody", by: "x" },
    "change-trust": { act: "add", name: "new", role: "operator", by: "x" },
  },
  breakGlass: { "break-glass": { by: "x", why: "a test", forMs: 0 } },
  peer: { process: question },
  wal: { process: { copy: "orders-db-wal", from: 0, length: 1 } },
  issueCertificate: { process: { uri: "", publicKey: "", proof: "" } },
  hostSecrets: { process: { etcdCertificate: "" } },
  outcomeReport: { process: { edges: [] } },
  hotPages: { process: { member: "pg-west" } },
  refreshCopy: { process: { member: "pg-west", name: "uploads" } },
  topUpCache: { process: { member: "pg-west", request: "r1" } },
  upgradePiece: { process: { member: "pg-west", index: 0 } },
  upgradeMajor: {
    "upgrade-postgres": { id: "one", dataStore: "orders-db", action: "upgrade", by: "x", why: "a test" },
    "try-upgrade": { id: "one", dataStore: "orders-db", action: "check", by: "x", why: "a test" },
    "roll-back-upgrade": { id: "one", dataStore: "orders-db", action: "roll-back", by: "x", why: "a test" },
  },
  seal: { process: {} },
};

/** These routes are open to all, and reject a failed login with the same status. */
const logins: ReadonlySet<string> = new Set(["login", "beginLogin", "endLogin"]);

interface Operation {
  readonly operationId: string;
  readonly requestBody?: object;
  readonly "x-holdfast-needs": readonly Action[];
}

test("every route admits exactly the roles that the guide lists", async () => {
  const root = temporaryDirectory();
  const store = await openSharedStore(root);
  const west = await openRegion(root, "west", store);
  try {
    const tokens = new Map<string, string>([["no token", ""]]);
    for (const role of roles) tokens.set(role, await west.add(role, role));
    const { paths } = (await openApi()) as { paths: Record<string, Record<string, Operation>> };
    const operations = Object.entries(paths).flatMap(([path, methods]) =>
      Object.entries(methods).map(([method, operation]) => ({
        path,
        method: method.toUpperCase(),
        operation,
      })),
    );

    const may = async (token: string, method: string, path: string, body: object | undefined) => {
      const { status, json } = await west.look(token, method, path.replace("{id}", "orders"), body);
      if (json.code === "HOLDFAST_REQUEST_NEEDS_SECOND") return "2";
      const isOut = status === 401 || json.code === "HOLDFAST_REQUEST_FORBIDDEN";
      return isOut ? "–" : "✓";
    };
    const rows: string[][] = [];
    const ask = async (columns: readonly (readonly [string, string])[], isFirst: boolean) => {
      let at = 0;
      for (const { path, method, operation } of operations) {
        const { operationId, requestBody, "x-holdfast-needs": needs } = operation;
        for (const act of needs.length === 0 ? [null] : needs) {
          const body = act === null ? undefined : bodies[operationId]?.[act];
          assert.ok(
            act === null || requestBody === undefined || body !== undefined,
            `${operationId} takes a body: say above which one is the act ${act}`,
          );
          if (isFirst) rows.push([`\`${method} ${path}\``, act === null ? "" : `\`${act}\``]);
          const row = rows[at++];
          for (const [name, token] of columns)
            row?.push(
              logins.has(operationId)
                ? "✓"
                : await may(token, method, path, body).catch((error) => `${name}: ${error}`),
            );
        }
      }
    };
    await ask([...tokens], true);
    // Delivers the record as the store would, because undoing this through the API would need a restart of every agent.
    const closed = { ...west.people.record, number: 1000, sharedToken: "processes" };
    west.people.hear({ key: "people", value: JSON.stringify(closed), revision: 1000 });
    await ask([["processes", west.secrets.token]], false);

    compareTable("routes", [["route", "rule", ...tokens.keys(), "processes"], ...rows]);
    const named = new Set(operations.flatMap(({ operation }) => operation["x-holdfast-needs"]));
    assert.deepEqual([...named].sort(), Object.keys(rules).sort(), "a rule without a route protects nothing");
  } finally {
    await west.close();
    await store.close();
  }
});
