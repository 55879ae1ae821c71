/** Every host is checked for the PostgreSQL version and extensions that the primary's data needs, and every agent's status shows the result. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { AgentState } from "../../../src/core/machine/state.ts";
import { conditionsOf } from "../../../src/core/review/conditions.ts";
import { startHostChecks } from "../../../src/features/host-checks/controller.ts";
import type { Store } from "../../../src/ports/store.ts";
import { whole } from "../../core/review/worlds.ts";
import { manualRuntime } from "../../runtime/runtimes.ts";

test("a new major version is recorded with its epoch, and a host that lacks it is reported while it runs", async () => {
  let [revision, major] = [0, 15];
  const compareAndSwap: Store["compareAndSwap"] = (key, _expected, value) => {
    revision++;
    for (const { runtime } of [west, east]) runtime.hear({ key, value: value ?? "", revision });
    return Promise.resolve({ kind: "succeeded", revision });
  };
  const record = { phase: "committed", holder: "pg-west", epoch: 1 };
  const start = (host: string, state: string, majors: readonly number[]) => {
    const runtime = manualRuntime({ store: { compareAndSwap } as Store });
    const db = { member: `pg-${host}`, lease: { record }, local: { inspection: { state } } };
    const problem = { code: "host-lacks", subject: host, severity: "warning", text: "", advice: "" } as const;
    const checks = startHostChecks(runtime, {
      state: () => ({ self: host, dataStores: { db } }) as unknown as AgentState,
      readRequirements: async () => ({ major, extensions: [host] }),
      checkHost: async (data) => ({
        host,
        majors,
        problems: majors.includes(data.db?.major ?? 0) ? [] : [problem],
      }),
    });
    return { runtime, checks };
  };
  const [west, east] = [start("west", "primary", [15, 18]), start("east", "standby", [15])];
  const lacking = async (living = ["west", "east"]) => {
    for (const { runtime } of [west, east]) await runtime.look();
    const conditions = conditionsOf({ ...whole, ...west.checks.status(living) });
    return conditions.flatMap(({ code, subject }) => (code === "host-lacks" ? subject : []));
  };

  assert.deepEqual([await lacking(), await lacking()], [[], []]);
  assert.equal(revision, 3, "an unchanged record is not written again");
  [major, record.epoch] = [18, 2];
  assert.deepEqual(await lacking(), ["east"]);
  assert.deepEqual(east.checks.status([]).requirements, { db: { major: 18, extensions: ["west"] } });
  assert.deepEqual(await lacking(["west"]), []);
});
