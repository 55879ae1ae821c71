/** `holdfast config apply --layout zones`: the two steps that convert the `synchronous` layout to `zones`. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { exit } from "../../src/cli/exit.ts";
import { parseRegion, parseZones } from "../../src/cli/setup/questions.ts";
import { type LayoutOptions, nextLayoutStep } from "../../src/cli/topology/layout-change.ts";
import { lint } from "../../src/core/config/analysis/lint.ts";
import { diffTopologies } from "../../src/core/config/diff.ts";
import { processChanges, whyNotApplicable } from "../../src/core/config/plan.ts";
import { type Starter, starterText } from "../../src/core/config/starter.ts";
import type { DataStoreView } from "../../src/core/model/status.ts";
import { topologyOf } from "../core/config/text.ts";

const region = parseZones("west=10.1.1.5,10.1.2.5,10.1.3.5");
const others = [parseZones("east=10.2.1.5"), parseRegion("north=10.3.1.5", true)];
const starter: Starter = {
  name: "shop",
  mode: "auto",
  regions: [parseZones("west=10.1.1.5"), ...others],
  servicePort: null,
  etcd: [],
  stateDir: "/var/lib/holdfast",
};
const synchronous = starterText(starter);
const neighbours = ["pg-west-b", "pg-west-c"];

function step(text: string, options: LayoutOptions, streaming = neighbours, primary = "west"): string {
  const members = streaming.map((name) => ({ name, streaming: true }));
  const view = { name: "shop-db", primary: { region: primary }, members } as unknown as DataStoreView;
  return nextLayoutStep(text, topologyOf(text), [view], options).text;
}

test("two runs yield the topology that init writes for the `zones` layout, and a third changes nothing", () => {
  const withHosts = step(synchronous, { region, rpo: "8s" }, []);
  const moved = step(withHosts, { region, rpo: "8s" });
  const installed = starterText({ ...starter, layout: "zones", rpo: "8s", regions: [region, ...others] });
  const changes = diffTopologies(topologyOf(installed), topologyOf(moved));
  assert.deepEqual(
    changes.filter(({ kind }) => kind !== "reordered"),
    [],
  );
  assert.equal(step(moved, { region }), moved);
  assert.match(moved, /# The order of the regions is the failover plan/);

  const running = { leading: new Set(["pg-west"]), alive: new Set(["west", "east", "north"]) };
  for (const [before, after] of [
    [topologyOf(synchronous), topologyOf(withHosts)],
    [topologyOf(withHosts), topologyOf(moved)],
  ] as const) {
    assert.deepEqual(whyNotApplicable(before, after, running), []);
    assert.ok(processChanges(before, after).every(({ act }) => act === "start"));
  }
});

test("commits keep waiting for another region until every standby in the primary's region is streaming", () => {
  const withHosts = step(synchronous, { region }, []);
  assert.partialDeepStrictEqual(topologyOf(withHosts).dataStores[0]?.walCopy, { region: "north" });
  assert.equal(topologyOf(withHosts).dataStores[0]?.survive, undefined);
  const refused = { exitCode: exit.refused };
  assert.throws(() => step(synchronous, {}), refused);
  assert.throws(() => step(withHosts, { region }, ["pg-west-b"]), refused);
  assert.throws(() => step(withHosts, { region }, neighbours, "east"), refused);
  for (const wrong of ["west=10.1.2.5,10.1.3.5", "north=10.3.1.5,10.3.2.5", "south=10.4.1.5,10.4.2.5"])
    assert.throws(() => step(synchronous, { region: parseZones(wrong) }), refused, wrong);
});

test("the layout change keeps `strict`, and raises a service's RPO only if it is below the data store's", () => {
  for (const [declared, rpoMs] of [
    ["0s", 5000],
    ["1m", 60_000],
  ] as const) {
    const text = starterText({ ...starter, servicePort: 8080 })
      .replace("rpo: 0s", `rpo: ${declared}`)
      .replace("acknowledgements: 1", "acknowledgements: 1, strict: true");
    const moved = topologyOf(step(step(text, { region }), {}));
    assert.partialDeepStrictEqual(moved.dataStores[0], { strict: true, survive: "zone", rpoMs: 5000 });
    assert.equal(moved.services[0]?.objectives.rpoMs, rpoMs);
    assert.deepEqual(
      lint(moved, { roundTripMs: 60 }).filter(({ severity }) => severity === "error"),
      [],
    );
  }
});
