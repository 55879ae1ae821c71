/** The starter topology is valid for any region names and host addresses. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { starterText } from "../../../src/core/config/starter.ts";
import { topologyOf } from "./text.ts";

test("region names may be numbers or YAML keywords", () => {
  for (const names of [
    ["1", "2", "3"],
    ["007", "1e3", "0x1f"],
    ["true", "null", "no"],
    ["eu-west", "a", "2026-01-01"],
  ])
    for (const host of ["10.1.0.5", "2001:db8::5", "db1.example"]) {
      const regions = names.map((name, at) => {
        return { name, host: at === 0 ? host : `10.2.0.${at}`, votesOnly: at === 2 };
      });
      const text = starterText({
        name: names[1] as string,
        mode: "auto",
        regions,
        servicePort: 8080,
        etcd: [],
        stateDir: '/srv/my "data": #1',
      });
      const topology = topologyOf(text);
      assert.deepEqual(
        topology.regions.map(({ name }) => name),
        names,
      );
      assert.equal(topology.edges[0]?.stateDir, `/srv/my "data": #1/edge-${names[0]}`);
    }
});

test("a new installation replays SQL statements only if the operator asks for it", () => {
  const regions = ["a", "b", "c"].map((name, at) => ({ name, host: `10.1.0.${at + 1}`, votesOnly: false }));
  const starter = {
    name: "shop",
    mode: "auto",
    regions,
    servicePort: null,
    etcd: [],
    stateDir: "/srv",
  } as const;
  const settingOf = (sessionContinuity?: boolean) =>
    topologyOf(starterText({ ...starter, sessionContinuity })).dataStores[0]?.sessionContinuity;
  assert.equal(settingOf(), false);
  assert.equal(settingOf(true), undefined);
});
