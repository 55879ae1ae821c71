/** The order in which a gate reports its idle sessions. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { GateSession } from "../../../src/edge/sql/gate/gate-session.ts";
import { IdleReports } from "../../../src/edge/sql/gate/idle-reports.ts";
import { monotonicNow } from "../../../src/host/monotonic.ts";
import { eventually } from "../../eventually.ts";

test("IDLEREPORT-1: the reports that will stay current the longest go first, and none is left out", async () => {
  const reported: string[] = [];
  const sessionOf = (name: string, pausedSeconds: number, idleSeconds: number) => {
    const startedAt = monotonicNow() - idleSeconds * 1000;
    const reporter = {
      isReportCurrent: false,
      report() {
        reporter.isReportCurrent = true;
        reported.push(name);
      },
    };
    const previousStartedAt = startedAt - pausedSeconds * 1000;
    return { startedAt, previousStartedAt, reporter, isIdle: true } as unknown as GateSession;
  };
  const sessions = new Set([
    ...Array.from({ length: 60 }, () => sessionOf("about to speak", 100, 90)),
    sessionOf("just used", 100, 1),
    sessionOf("abandoned", 100, 600),
  ]);
  const isOpen = () => reported.length < sessions.size;
  void new IdleReports({ sessions, isOpen, until: () => Promise.resolve() }).reportDue();
  await eventually("all sessions are reported", 5000, () => !isOpen());
  assert.deepEqual(reported, ["abandoned", "just used", ...Array(60).fill("about to speak")]);
});
