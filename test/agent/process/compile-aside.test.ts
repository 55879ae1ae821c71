/** A large topology is compiled in a worker thread, with the same result. */
import assert from "node:assert/strict";
import { performance } from "node:perf_hooks";
import { test } from "node:test";
import { compileFor, compileInThread } from "../../../src/agent/process/stored-topology.ts";
import { exampleText } from "../../core/config/text.ts";

test("a topology of 80 services is compiled in a thread", async () => {
  const three = exampleText("three-regions.yaml");
  const orders = three.split("\n---\n").find((text) => text.includes("kind: Service")) ?? "";
  const more = Array.from({ length: 80 }, (_, at) => orders.replace("name: orders\n", `name: s${at}\n`));
  const text = [three.trimEnd(), ...more].join("\n---\n");
  const file = "/srv/holdfast.yaml";
  const here = compileFor(file, text);
  assert.notEqual(typeof here, "string");
  // Utilization is measured only once the loop runs. Unlike timer delay, it counts a stall of a waiting loop as idle time.
  await new Promise(setImmediate);
  const before = performance.eventLoopUtilization();
  const aside = await compileInThread(file, text);
  const { active, idle } = performance.eventLoopUtilization(before);
  assert.deepEqual(aside, here);
  assert.ok(active < idle, `held up for ${active} of ${active + idle} ms`);
});
