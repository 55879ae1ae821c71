/**
 * `npm run bench -- year`: a year of a demo in a few minutes, and what `holdfast readiness` and `holdfast security evidence` report
 * about it.
 *
 *     npm run bench -- year [--keep FOLDER] [--json FILE]
 *
 * libfaketime moves the wall clock of agents, edges and commands from month to month; failures, requests and records are real.
 * `--keep` saves the evidence, its printed form, and screenshots. Exits 1 when readiness does not fall as it should, or a changed byte
 * is not detected.
 */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { chromium } from "playwright-core";
import type { ReadinessView } from "../src/core/model/review/readiness.ts";
import type { EvidenceItem } from "../src/core/review/evidence.ts";
import { startLoad } from "../src/lab/load/load.ts";
import { clockPrefix, findFaketime, removeOrphanedClocks, setClock } from "../src/lab/net/wall-clock.ts";
import { holdfast } from "../test/cli/run.ts";
import { DemoProcess, eventually } from "../test/lab/demo-process.ts";
import { benchFlags, refuse } from "./parts/flags.ts";
import { writeResults } from "./parts/results.ts";

const { keep, json } = benchFlags(import.meta.url, { keep: { type: "string" }, json: { type: "string" } });
const library = findFaketime() ?? refuse("it needs libfaketime: scripts/install-test-parts.sh");
const dayMs = 86_400_000;
const root = mkdtempSync(join(tmpdir(), "holdfast-year-"));
const out = keep === undefined ? root : resolve(keep);
mkdirSync(out, { recursive: true });
const clock = join(root, "clock");
const browser = await chromium.launch({ executablePath: "/usr/bin/chromium", args: ["--no-sandbox"] });
for (const word of clockPrefix(library, clock).slice(1)) {
  const [name = "", value] = word.split("=");
  process.env[name] = value;
}

let demo = undefined as DemoProcess | undefined;
const command = (...args: readonly string[]) =>
  holdfast([...args, "--state", demo?.stateFile ?? ""], { timeoutMs: 120_000 });
async function done(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await command(...args);
  assert.ok(code === 0 || (code === 7 && args[0] === "readiness"), `${args.join(" ")}: ${stdout}${stderr}`);
  return stdout;
}
const readiness = async () => JSON.parse(await done("readiness", "--json")) as ReadinessView;
const finding = async (key: string) => (await readiness()).findings.find((one) => one.key.startsWith(key));

async function goTo(days: number): Promise<void> {
  setClock(clock, days * dayMs);
  // Processes read the file once a second.
  await pause(2000);
}

const falling: object[] = [];

async function falls(why: string, key: string): Promise<void> {
  await eventually(why, 60_000, async () => (await finding(key)) !== undefined);
  const { grade, text, advice } = (await finding(key)) ?? {};
  falling.push({ why, grade, text, advice });
  console.log(`${why}: ${grade}: ${text}\n    ${advice}`);
}

async function year(): Promise<void> {
  await goTo(-360);
  demo = await DemoProcess.start(["--no-load", "--profile", "balanced"]);
  await using clients = startLoad({
    ...{ run: "year", ordersPerSecond: 3, readsPerSecond: 27, recordFile: join(root, "load.json") },
    places: demo.state.regions.map(({ name, edge }) => ({ name, edges: [edge] })),
  });
  await done("drill", "run", "region-kill");
  assert.equal(await finding("rehearse/region"), undefined);
  await goTo(-320);
  await falls("a proof of 40 days", "rehearse/region");
  await done("switchover", "orders-db", "--reason", "new disks");
  await done("review", "orders-db-3", "--action", "tell the shops before", "--owner", "on-call");
  await goTo(-250);
  await done("review", "orders-db-3", "--done", "1", "--how", "a page for the shops");
  await done("drill", "run", "primary-crash");
  await goTo(-170);
  await done("plan", "run", "leave", "eu-north", "--reason", "the yearly exercise");
  await done("plan", "run", "return", "eu-north", "--reason", "the yearly exercise");
  await goTo(-80);
  await done("switchover", "orders-db", "--reason", "a new kernel");
  const counted = (rps: number) =>
    eventually(`${rps} requests a second`, 90_000, async () => {
      await pause(3000);
      return 0.9 * rps < (await readiness()).basis.peakRps;
    });
  await counted(30);
  const review = join(out, "review.json");
  writeFileSync(review, await done("readiness", "--json"));
  await goTo(-20);
  await done("drill", "run", "primary-crash");
  await goTo(-10);
  clients.setRates({ ordersPerSecond: 6, readsPerSecond: 54 });
  await counted(60);
  await goTo(0);
  // No day of the last week was played.
  await counted(60);
  await falls("twice the demand", "rehearse/database");
  console.log(`\n${await done("readiness", "--assumptions", "--since", review)}`);
  const page = await browser.newPage();
  const token = encodeURIComponent(readFileSync(demo.state.tokenFile, "utf8").trim());
  await page.goto(`${demo.state.regions[0]?.agent}/console/#/drills&token=${token}`);
  await page.getByText("Assumptions, growth and standby modes").click();
  await page.screenshot({ path: join(out, "readiness.png"), fullPage: true });
  await done("evidence", join(out, "evidence"));
}

/** No agent runs any more. */
async function audit(folder: string): Promise<void> {
  const { items } = JSON.parse(readFileSync(join(folder, "evidence.json"), "utf8")) as {
    readonly items: readonly EvidenceItem[];
  };
  const days = Math.round(((items.at(-1)?.at ?? 0) - (items[0]?.at ?? 0)) / dayMs);
  assert.ok(330 < days, `the records span ${days} days`);
  const page = await browser.newPage({ offline: true, javaScriptEnabled: false });
  await page.goto(pathToFileURL(join(folder, "index.html")).href);
  assert.equal(await page.locator("h3").count(), items.length);
  await page.screenshot({ path: join(out, "evidence.png"), fullPage: true });
  await page.pdf({ path: join(out, "evidence.pdf"), preferCSSPageSize: true });
  const check = async () => (await holdfast(["evidence", "--check", folder])).code;
  assert.equal(await check(), 0);
  for (const name of readdirSync(folder)) {
    const whole = readFileSync(join(folder, name));
    for (const at of [0, whole.length >> 1, whole.length - 1]) {
      writeFileSync(join(folder, name), whole.with(at, (whole[at] ?? 0) ^ 1));
      assert.equal(await check(), 8, `byte ${at} of ${name}`);
    }
    writeFileSync(join(folder, name), whole);
  }
  console.log(`evidence: ${items.length} records over ${days} days; a changed byte was found in each file`);
}

async function certificate(): Promise<void> {
  demo = await DemoProcess.start(["--no-load", "--profile", "balanced", "--tls"]);
  assert.equal(await finding("certificate"), undefined);
  // Without it nobody can renew them.
  rmSync(join(dirname(demo.state.tokenFile), "trust", "authority.key"));
  await goTo(25);
  await falls("a certificate near its end", "certificate");
}

try {
  await year();
  await demo?.remove();
  await audit(join(out, "evidence"));
  await certificate();
  writeResults(json, { falling });
} finally {
  await demo?.remove();
  await browser.close();
  rmSync(root, { recursive: true, force: true });
  removeOrphanedClocks();
}
