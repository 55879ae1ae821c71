/** A canary trial pauses when another region's heartbeats stop, although no event signals that. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { viewDrains } from "../../../src/agent/status/drains-view.ts";
import type { Command } from "../../../src/core/machine/command.ts";
import type { DrainRecord } from "../../../src/core/model/traffic/drain.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { startAgent } from "../parts/agent.ts";
import { agentRecord } from "../parts/member.ts";

const plain = topologyOf(plainShape);
const [service] = plain.services;
assert.ok(service);
const tried = { region: "west", url: "http://10.1.0.7:9", healthPath: "/", weight: 1, version: "2" };
const topology = {
  ...plain,
  dataStores: [],
  services: [{ ...service, dataStores: [], versions: [tried] }],
};

test("TRIAL-1: a canary gets no requests while a region's agent is silent, even if its service responds", () => {
  const agent = startAgent("west", plainShape, topology);
  let [revision, beat] = [1, 1];
  const beats = (regions: readonly string[]) =>
    regions.flatMap((region) => {
      const record = agentRecord(region, { beat: ++beat, unlisted: "up" });
      return agent.dispatch({ kind: "record-changed", key: `agent/${region}`, revision: ++revision, record });
    });
  const order = { number: 1, percent: 10, by: "lead", why: "", at: 1, forMs: 0, ended: null, version: "2" };
  const record: DrainRecord = { schema: 1, region: "west", service: service.name, order, before: [] };
  agent.dispatch({ kind: "record-changed", key: `drain/west/${service.name}`, revision: ++revision, record });
  /** Whether the last table has the trial. */
  let isTried: boolean | undefined;
  const take = (commands: readonly Command[]) => {
    for (const command of commands) {
      if (command.kind !== "publish") continue;
      const { id, table } = command;
      isTried = table.services[service.name]?.targets.some((target) => target.isTrial) === true;
      const signed = { table, keyId: "k", signature: "s" };
      agent.dispatch({ kind: "record-changed", key: "routing", revision: ++revision, record: signed });
      agent.dispatch({ kind: "write-replied", id, outcome: { kind: "succeeded", revision } });
    }
  };
  /** After some seconds in which only `heard` have sent heartbeats. */
  const after = (heard: readonly string[]) => {
    for (let looks = 0; looks < 40; looks++) {
      agent.wait(500);
      take([...beats(heard), ...agent.dispatch({ kind: "woken" })]);
    }
    assert.equal(
      viewDrains(agent.state, "west").drains?.[0]?.isPaused ?? false,
      !isTried,
      "the status says so",
    );
    return isTried;
  };
  take(beats(["west", "central", "east"]));
  take(agent.dispatch({ kind: "store-loaded" }));
  assert.equal(after(["west", "central", "east"]), true);
  assert.equal(after(["west", "central"]), false);
  assert.equal(after(["west", "central", "east"]), true);
});
