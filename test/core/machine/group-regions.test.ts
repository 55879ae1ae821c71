/** GROUP-1 and GROUP-2 for external data stores. The simulator covers those that Holdfast runs. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { groupRegionsOf } from "../../../src/core/machine/placement/group-regions.ts";
import { initialState } from "../../../src/core/machine/state.ts";
import { initialRecord, writerOf } from "../../../src/features/external-store/decisions/record.ts";
import { successorsOf } from "../../../src/features/external-store/decisions/verdict.ts";
import { edit, topologyOf } from "../config/text.ts";

const shop = readFileSync(new URL("../../../examples/shop/holdfast.yaml", import.meta.url), "utf8");
const external = (name: string, port: number) => `---
apiVersion: holdfast/v1
kind: ExternalDataStore
metadata: { name: ${name} }
spec:
  rpo: 5s
  listen: { edge-west: "127.0.1.1:1${port}" }
  members: [${["west", "central", "north"].map((side, at) => `{ region: eu-${side}, address: "127.0.1.${at + 1}:${port}" }`)}]
  commands: { status: db, fence: db, promote: db }
`;
const topology = topologyOf(
  edit(shop.replaceAll("rpo: 0s", "rpo: 5s"), "[login-db]", "[users, tokens]") +
    external("users", 3306) +
    external("tokens", 3307),
);

/** eu-west is lost, and `tokens` has already moved. */
const regionsFor = (store: string, writer: string) =>
  groupRegionsOf(
    {
      ...initialState({ self: "eu-north", boot: "b", topology, at: 0 }),
      externalWriters: { tokens: writerOf({ ...initialRecord, writer }) },
    },
    store,
    "eu-west",
  );

function successorOfUsers(partnerRegion: string, northLagMs: number): string | undefined {
  const replica = { role: "replica", lagMs: 0, hasPosition: true, problem: "" } as const;
  return successorsOf({
    store: topology.externalStores![0]!,
    mode: "auto",
    record: { ...initialRecord, writer: "eu-west" },
    reports: [
      {
        schema: 1,
        host: "eu-north",
        region: "eu-north",
        epoch: 0,
        refusal: "",
        failingAt: 0,
        isDown: true,
        members: { "eu-central": replica, "eu-north": replica },
        lastLagMs: { "eu-central": 0, "eu-north": northLagMs },
      },
    ],
    voters: [["eu-north"]],
    able: [],
    drained: [],
    groupRegions: regionsFor("users", partnerRegion),
  })[0]?.region;
}

test("data stores of both kinds follow an external one", () => {
  for (const region of ["eu-central", "eu-north"])
    assert.deepEqual([regionsFor("orders-db", region)[0], successorOfUsers(region, 0)], [region, region]);
});

test("an external data store loses no write to stay with its group", () => {
  assert.equal(successorOfUsers("eu-north", 1), "eu-central");
});
