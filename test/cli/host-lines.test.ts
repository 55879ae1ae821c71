/** What `doctor` reports about the features of a host. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { featureLines } from "../../src/cli/doctor/host-lines.ts";
import { compileTopology } from "../../src/core/config/spec.ts";

test("doctor does not advise setting up a watchdog device, which no installed fencer uses", async () => {
  const text = readFileSync(new URL("../../examples/topologies/three-regions.yaml", import.meta.url), "utf8");
  const compiled = compileTopology({ text, file: "three-regions.yaml", baseDir: "/nonexistent" }, () => "");
  assert.equal(compiled.kind, "valid");
  const watchdog = (await featureLines(compiled.topology, new Set())).find(({ code }) => code === "watchdog");
  assert.equal(watchdog?.advice, "");
});
