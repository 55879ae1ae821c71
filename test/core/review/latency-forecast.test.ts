/** The latency that readiness predicts after the loss of a region. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { latencyAfterLoss } from "../../../src/core/review/latency-forecast.ts";
import { plainShape, storeName, topologyOf } from "../../../src/sim/shapes.ts";
import { store, whole } from "./worlds.ts";

test("the forecast uses the distances from the primary that remains or takes over", () => {
  const plain = topologyOf(plainShape);
  const regions = plain.regions.map((region) => ({ ...region, agent: { host: region.name, port: 1 } }));
  const pairs = [
    ["west", "central", 70],
    ["west", "east", 80],
    ["central", "east", 140],
  ] as const;
  const links = pairs.flatMap(([a, b, roundTripMs]) =>
    [
      { from: a, to: b },
      { from: b, to: a },
    ].map((ends) => ({ ...ends, roundTripMs, lostPercent: 0, isBad: false })),
  );
  const takeover = { region: "central", needs: "nothing", text: "" } as const;
  const dataStores = [
    { ...store, name: storeName, primary: { member: "pg-west", region: "west" }, takeover },
  ];
  const commitMsWithout = (lost: string) =>
    Number(
      /(\d+) ms/.exec(
        latencyAfterLoss({ ...plain, regions }, { ...whole, dataStores, links }, [lost]).join(),
      )?.[1],
    );
  assert.deepEqual(["west", "central", "east"].map(commitMsWithout), [140, 80, 70]);
});
