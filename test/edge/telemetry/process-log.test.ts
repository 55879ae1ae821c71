/** The edge's own log: text or JSON on standard error, and always JSON on standard output. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { version } from "../../../src/core/model/version.ts";
import { logError, logEvent, setUpLog } from "../../../src/edge/telemetry/process-log.ts";
import { hearLog } from "../parts/hear-log.ts";

test("errors are logged as text unless JSON is configured, and every JSON line names its process", () => {
  const { events, complaints } = hearLog();
  setUpLog("west", "text");
  logError("the disk is full");
  setUpLog("west", "json");
  logError('the "disk" is full');
  logEvent({ event: "session-ends", member: "pg-west" });
  const resource = { "service.name": "holdfast-edge", "service.version": version, "holdfast.region": "west" };
  const [plain, json] = complaints;
  assert.equal(plain, "the disk is full");
  const { at, ...line } = JSON.parse(json ?? "");
  assert.ok(Math.abs(Date.parse(at) - Date.now()) < 60_000);
  assert.deepEqual(line, { level: "error", text: 'the "disk" is full', ...resource });
  const { at: _, ...event } = JSON.parse(events[0] ?? "");
  assert.deepEqual(event, { event: "session-ends", member: "pg-west", ...resource });
});
