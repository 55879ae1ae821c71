/** Status, doctor, metrics and notifications warn days before a certificate revocation list expires. */

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { createCa, revocationList } from "../../../src/adapters/system/certificate-authority.ts";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { createApi } from "../../../src/agent/api/api.ts";
import {
  fetchRemoteLists,
  overdueRemoteLists,
  type RemoteRevocationLists,
  revocationListsIn,
} from "../../../src/agent/process/revocation-lists.ts";
import { agentMetrics } from "../../../src/agent/telemetry/metrics.ts";
import { revocationLines } from "../../../src/cli/doctor/certificate-lines.ts";
import { initialState } from "../../../src/core/machine/state.ts";
import { alertJson, doctorJson } from "../../../src/core/model/diagnostic-json.ts";
import { conditionsOf } from "../../../src/core/review/conditions.ts";
import { connectorTo } from "../../../src/host/trust/connector.ts";
import { runHere } from "../../cli/run-here.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import { fakeHandlers, statusView } from "../api/fake-handlers.ts";
import { threeRegions } from "../three-regions.ts";

const dayMs = 86_400_000;
/** The validity period of Holdfast's own CRLs. */
const lifeMs = 3650 * dayMs;
const root = temporaryDirectory();

test("an agent reports another region's overdue revocation list, and tracks its expiry while that region is unreachable", async (t) => {
  const now = Date.now();
  const late = { authority: "ours", endsAt: now + dayMs, lateMs: dayMs };
  const well = { authority: "fresh", endsAt: now + 30 * dayMs };
  const ofThird = { ...late, region: "east" };
  const revocationLists = [late, well, ofThird];
  const api = createApi({
    clock: systemClock,
    handlers: fakeHandlers({ status: () => ({ ...statusView, revocationLists }) }),
    token: "t0",
    logger: () => {},
  });
  t.after(() => api.close());
  const regions = [{ name: "north", agent: await api.listen({ host: "127.0.0.1", port: 0 }) }];
  const connector = connectorTo(
    { credentials: null, isRequired: false, onChange: () => undefined },
    10_000,
    () => ({
      roles: ["agent"],
    }),
  );
  const known: RemoteRevocationLists = new Map();
  await fetchRemoteLists(known, regions, "t0", connector);
  const [found, ...more] = overdueRemoteLists(known, now);
  assert.deepEqual([found?.region, found?.authority, more], ["north", "ours", []]);
  const [condition] = conditionsOf({ ...statusView, revocationLists: overdueRemoteLists(known, now) });
  assert.match(condition?.text ?? "", /of "ours" on the host of north expires in 24 h/);
  await api.close();
  await fetchRemoteLists(known, regions, "t0", connector);
  assert.deepEqual(
    overdueRemoteLists(known, now + 31 * dayMs).map(({ authority, lateMs = 0 }) => [authority, lateMs < 0]),
    [
      ["ours", true],
      ["fresh", true],
    ],
  );
});

test("an expiring revocation list raises a warning with advice days ahead, and pages once it has expired", {
  timeout: 60_000,
}, async (t) => {
  const now = Date.now();
  const authority = await createCa("orders", now - lifeMs);
  const trust = join(root, "trust");
  mkdirSync(trust);
  const state = initialState({ self: "west", boot: "a", topology: threeRegions(), at: 0 });
  let lists = revocationListsIn("", now);
  const api = createApi({
    clock: systemClock,
    handlers: fakeHandlers({ status: () => ({ ...statusView, revocationLists: lists }) }),
    token: "t0",
    logger: () => {},
  });
  t.after(() => api.close());
  const { port } = await api.listen({ host: "127.0.0.1", port: 0 });
  const tokenFile = join(root, "token");
  writeFileSync(tokenFile, "t0");
  const stateFile = join(root, "state.json");
  const regions = [{ name: "west", agent: `http://127.0.0.1:${port}` }];
  writeFileSync(
    stateFile,
    JSON.stringify({ schema: 1, pid: process.pid, tokenFile, regions, processes: [], members: [] }),
  );

  const name = 'the list of revoked certificates of "Holdfast authority of orders"';
  for (const [days, urgency, fit, words] of [
    [30, [], "ok", ""],
    [5, ["look"], "warning", `${name} expires in 120 h: after that no new connection`],
    [-1, ["page"], "problem", `${name} has expired: no new connection`],
  ] as const) {
    const text = await revocationList(authority, ["4A"], now - lifeMs + days * dayMs);
    writeFileSync(join(trust, "revoked.pem"), text);
    lists = revocationListsIn(text, now);
    const found = conditionsOf({ ...statusView, revocationLists: lists });
    assert.deepEqual(
      found.map((one) => alertJson(one).urgency),
      urgency,
    );
    const [line] = revocationLines(root, now).map(doctorJson);
    assert.equal(line?.fit, fit);
    const { stdout } = await runHere(["status", "--state", stateFile]);
    const metrics = agentMetrics(
      state,
      1,
      { transitions: 0, commands: 0 },
      {
        views: () => [],
        revocationLists: () => lists,
      },
    );
    assert.match(
      metrics,
      new RegExp(`^holdfast_revocation_list_late\\{authority=".+"\\} ${words ? 1 : 0}$`, "m"),
    );
    for (const output of [found[0]?.text ?? "", line?.measured ?? "", stdout])
      assert.equal(output.includes(words || name), words !== "", `${days} days: ${output}`);
    if (words)
      assert.match(
        `${found[0]?.advice} ${stdout}`,
        /newest revocation list into trust\/revoked\.pem.*newest revocation list/s,
      );
  }
});
