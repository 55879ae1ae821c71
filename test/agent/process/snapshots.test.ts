/** When an agent saves its snapshot of the control store. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { keepSnapshots } from "../../../src/agent/process/recovery/snapshots.ts";
import { parseZones } from "../../../src/cli/setup/questions.ts";
import { starterText } from "../../../src/core/config/starter.ts";
import type { AgentState } from "../../../src/core/machine/state.ts";
import { recordKeys } from "../../../src/core/model/record.ts";
import type { Store } from "../../../src/ports/store.ts";
import { topologyOf } from "../../core/config/text.ts";
import { manualRuntime } from "../../runtime/runtimes.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const topology = topologyOf(
  starterText({
    name: "shop",
    mode: "auto",
    layout: "two-regions",
    regions: ["west=10.1.1.5,10.1.2.5,10.1.3.5", "east=10.2.1.5"].map(parseZones),
    servicePort: null,
    etcd: [],
    stateDir: "/var/lib/holdfast",
  }),
);

for (const [self, expected] of [
  ["west", [10]],
  ["east", [1, 15, 45, 50]],
] as const)
  test(`only a non-voting host saves an extra snapshot when its standby is published or withdrawn: ${self}`, async (t) => {
    const stateDir = temporaryDirectory(t);
    let second = 0;
    const savedAt: number[] = [];
    const list = async () => {
      savedAt.push(second);
      return { records: [{ key: recordKeys.lease("shop-db"), value: "{}" }] };
    };
    const clock = { ...systemClock, now: () => 1000 * second };
    const runtime = manualRuntime({ clock, store: { list } as unknown as Store });
    keepSnapshots(runtime, stateDir, () => {
      const followers = 15 <= second && second < 50 ? [{ member: "pg-east", flushed: second }] : [];
      const lease = { record: { durable: { standbys: [], followers, position: second } } };
      return { self, topology, agents: {}, dataStores: { "shop-db": { lease } } } as unknown as AgentState;
    });
    for (second = 1; second <= 60; second++) await runtime.look();
    assert.deepEqual(savedAt, expected);
  });
