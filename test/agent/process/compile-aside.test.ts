/** A large topology is compiled beside an agent's loop, and means the same. */
import assert from "node:assert/strict";
import { monitorEventLoopDelay } from "node:perf_hooks";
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
  const delay = monitorEventLoopDelay({ resolution: 1 });
  delay.enable();
  const began = performance.now();
  const aside = await compileInThread(file, text);
  const tookMs = performance.now() - began;
  delay.disable();
  assert.deepEqual(aside, here);
  assert.ok(delay.max / 1e6 < tookMs / 2, `held up for ${delay.max / 1e6} of ${tookMs} ms`);
});
