/** `holdfast demo` as a user runs it: what it proves, and that it leaves nothing behind however it exits. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { assertDrill, gently } from "../../lab/demo-drill.ts";
import { DemoProcess } from "../../lab/demo-process.ts";
import { thoroughTest } from "../../thorough.ts";

test("a frozen region that resumes never writes alongside its successor", { timeout: 400_000 }, () =>
  assertDrill("region-freeze"),
);

thoroughTest(
  "with asynchronous replication a killed region loses at most the RPO",
  { timeout: 400_000 },
  () => assertDrill("region-kill", ["--rpo", "2000ms"]),
);

test("Ctrl-C while regions are being started leaves nothing", { timeout: 120_000 }, async () => {
  const demo = new DemoProcess(["--no-load"]);
  try {
    await demo.says(/starting three regions/, 20_000);
    demo.signal("SIGINT");
    assert.equal(await demo.ended, 130, demo.said);
    await demo.leavesNothing({ withinMs: 2000, files: true });
  } finally {
    await demo.remove();
  }
});

thoroughTest(
  "Ctrl-C in the middle of a drill, with a region frozen, leaves nothing",
  {
    timeout: 240_000,
  },
  async () => {
    const demo = new DemoProcess(["--once", "--fault", "region-freeze", "--for", "30s", ...gently]);
    try {
      await demo.says(/fault: region-freeze/, 120_000);
      demo.signal("SIGINT");
      assert.equal(await demo.ended, 130, demo.said);
      await demo.leavesNothing({ withinMs: 2000, files: true });
    } finally {
      await demo.remove();
    }
  },
);
