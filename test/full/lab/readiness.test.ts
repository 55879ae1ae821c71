/** Readiness of real regions rises with drills, and falls with a missing region or a doubled load. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { Forecast, ReadinessView } from "../../../src/core/model/review/readiness.ts";
import { startLoad } from "../../../src/lab/load/load.ts";
import { holdfast } from "../../cli/run.ts";
import { eventually, eventuallyFind } from "../../eventually.ts";
import { DemoProcess } from "../../lab/demo-process.ts";

let demo: DemoProcess;
const records = mkdtempSync(join(tmpdir(), "holdfast-readiness-"));

before(
  async () => {
    demo = await DemoProcess.start(["--profile", "fast", "--no-load"]);
  },
  { timeout: 150_000 },
);

after(
  async () => {
    rmSync(records, { recursive: true, force: true });
    await demo?.end();
  },
  { timeout: 60_000 },
);

const command = (...args: readonly string[]) =>
  holdfast([...args, "--state", demo.stateFile], { timeoutMs: 120_000 });

async function done(...args: readonly string[]): Promise<void> {
  const { code, stderr } = await command(...args);
  assert.equal(code, 0, stderr);
}

async function readiness(): Promise<ReadinessView & { readonly code: number | null }> {
  const { code, stdout, stderr } = await command("readiness", "--json");
  assert.ok(code === 0 || code === 7, stderr);
  return { ...(JSON.parse(stdout) as ReadinessView), code };
}

function of(view: ReadinessView, key: string): Forecast {
  return view.forecasts.find((one) => one.key === key) ?? assert.fail(`there is no forecast ${key}`);
}

const findingsOf = ({ findings }: ReadinessView) => findings.map(({ key }) => key);

test("a drill replaces readiness's computed recovery time with a measured one, and a region that is down makes the grade weak or worse", {
  timeout: 200_000,
}, async () => {
  const first = await readiness();
  assert.deepEqual([first.code, first.grade], [7, "weak"]);
  assert.ok(findingsOf(first).includes("no-pager"));
  assert.match(
    of(first, "region/eu-west").text,
    /^eu-west lost now: writes back after .* by computation \(never measured here\), no database write lost/,
  );
  assert.ok(findingsOf(first).includes("rehearse/region"));

  const drill = await command("drill", "run", "region-kill", "--region", "eu-west");
  assert.equal(drill.code, 0, drill.stderr);
  let second = await readiness();
  assert.ok(!findingsOf(second).includes("rehearse/region"), JSON.stringify(second.findings));
  // The drill waits only for the standbys. A forecast also needs the restarted region's service to be healthy.
  const leader = await eventuallyFind(
    () => `a forecast of a failover: ${second.forecasts.map(({ text }) => text).join("; ")}`,
    15_000,
    async () => {
      second = await readiness();
      return second.forecasts.find(({ pauseMs, key }) => key.startsWith("region/") && pauseMs);
    },
  );
  assert.deepEqual([leader.measured, leader.provenAt], [1, null]);
  assert.match(leader.text, /lost now: writes back after [\d.]+ s, no database write lost/);

  const lost = command("drill", "run", "region-kill", "--region", "eu-north", "--for", "30s");
  await eventually("the missing region lowers it", 60_000, async () => {
    const { grade, findings } = await readiness();
    const missing = findings.find(({ key }) => key === "region-silent/eu-north");
    // On a busy machine, services may be down too.
    return (grade === "weak" || grade === "down") && missing !== undefined && missing.advice !== "";
  });
  assert.equal((await lost).code, 0);
});

test("readiness recommends another drain test when the load has doubled since the last one", {
  timeout: 400_000,
}, async () => {
  const edges = demo.state.regions.map(({ name, edge }) => ({ name, edges: [edge] }));
  await using clients = startLoad({
    run: "ready",
    places: edges,
    ordersPerSecond: 4,
    readsPerSecond: 36,
    recordFile: join(records, "load.json"),
  });
  const central = async () => of(await readiness(), "region/eu-central");
  const counted = (what: string, holds: (rps: number, load: number) => boolean) =>
    eventually(what, 120_000, async () => {
      // Agents count every ten seconds, and each poll starts a process.
      await sleep(3000);
      const { loadRps, load } = await central();
      return load !== null && holds(loadRps ?? 0, load);
    }).catch(async (error: Error) => assert.fail(`${error.message}: ${JSON.stringify(await central())}`));
  await done("drain", "eu-central", "--reason", "rehearsal");
  await counted("the others have carried all", (rps, load) => 30 < rps && load < 1.2);
  await done("undrain", "eu-central");
  const review = join(records, "review.json");
  writeFileSync(review, (await command("readiness", "--json")).stdout);

  clients.setRates({ ordersPerSecond: 8, readsPerSecond: 72 });
  await counted("the doubled load is counted", (rps, load) => 68 < rps && 1.3 < load);
  const { code, stdout } = await command("readiness", "--since", review);
  assert.equal(code, 7);
  assert.match(stdout, /the other regions get \d+ requests a second, .*\n +holdfast traffic drain /);
  assert.match(stdout, /^requests a second at the peak: \d+, now \d+$/m);
  assert.match((await command("readiness", "--since", demo.stateFile)).stderr, /is not a review/);

  const headers = { authorization: `Bearer ${readFileSync(demo.state.tokenFile, "utf8").trim()}` };
  await eventually("the metrics have it", 30_000, async () => {
    const metrics = await (await fetch(`${demo.state.regions[0]?.agent}/metrics`, { headers })).text();
    return /^holdfast_readiness [012]$/m.test(metrics) && metrics.includes('load_ratio{failure="region/eu-');
  });
});
