/** `storageFailover` in a topology. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultStoragePolicy, storagePolicyOf } from "../../../src/core/model/database/storage.ts";
import { compile, edit, exampleText, topologyOf } from "./text.ts";

const plain = exampleText("three-regions.yaml");
const withField = (value: string) => edit(plain, "\nspec:\n", `\nspec:\n  storageFailover: ${value}\n`);

test("an empty storageFailover compiles to the default storage policy", () => {
  assert.equal(topologyOf(plain).storageFailover, undefined);
  assert.deepEqual(storagePolicyOf(topologyOf(withField("{}"))), defaultStoragePolicy);
});

test("limits can be set and rules turned off", () => {
  const topology = topologyOf(withField("{ stalledAfter: 12s, onSlow: false, holdDown: 1h }"));
  assert.deepEqual(topology.storageFailover, {
    ...defaultStoragePolicy,
    stalledAfterMs: 12_000,
    onSlow: false,
    holdDownMs: 3_600_000,
  });
});

test("a stall limit below the time of a test commit is refused", () => {
  assert.equal(compile(withField("{ stalledAfter: 1s }")).kind, "invalid");
});
