/** The limits that Holdfast chooses where a user states none. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { compileTopology } from "../../../src/core/config/spec.ts";
import { starterText } from "../../../src/core/config/starter.ts";

function compiled(gibibytes: number, rules = "") {
  const regions = ["a", "b", "c"].map((name, at) => ({ name, host: `10.0.0.${at + 1}`, votesOnly: false }));
  const starter = {
    name: "shop",
    mode: "auto",
    regions,
    servicePort: 80,
    etcd: [],
    stateDir: "/srv",
  } as const;
  const text = starterText({ ...starter, memoryBytes: gibibytes * 2 ** 30 }).replace(
    /^ {2}endpoints:/m,
    `${rules}\n$&`,
  );
  const result = compileTopology({ text, file: "holdfast.yaml", baseDir: "/" }, (input) => input);
  assert.equal(result.kind, "valid");
  return result.topology;
}

test("init sizes max_connections by the host's memory", () => {
  const sizes = [1, 7.7, 256].map((memory) =>
    Number(compiled(memory).dataStores[0]?.settings?.max_connections),
  );
  assert.deepEqual(sizes, [100, 400, 2000]);
});

test("hold limits that state the former defaults are fixed, and have the digest that older agents compute", () => {
  const [absent, stated] = [compiled(1), compiled(1, "  rules: { holdMax: 10s, holdMaxCount: 1000 }")];
  assert.deepEqual(
    [absent, stated].map(({ services }) => services[0]?.rules.adaptive),
    [["holdMax", "holdMaxCount"], undefined],
  );
  assert.equal(absent.digest, stated.digest);
});
