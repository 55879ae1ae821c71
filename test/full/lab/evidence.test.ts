/**
 * A demo runs a scheduled drill after a month without a change of primary, and exports its evidence for an
 * auditor without Holdfast.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { openStore } from "../../../src/adapters/adapters.ts";
import type { DrillRecord } from "../../../src/core/model/review/drill.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import type { EvidenceItem } from "../../../src/core/review/evidence.ts";
import { threeRegions } from "../../agent/three-regions.ts";
import { holdfast } from "../../cli/run.ts";
import { eventually } from "../../eventually.ts";
import { DemoProcess } from "../../lab/demo-process.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const folder = temporaryDirectory();
let demo: DemoProcess;

before(async () => {
  demo = await DemoProcess.start(["--profile", "fast", "--no-load"]);
});
after(() => demo?.end());

const command = (...args: readonly string[]) =>
  holdfast([...args, "--state", demo.stateFile], { timeoutMs: 120_000 });

async function done(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await command(...args);
  assert.equal(code, 0, `${args.join(" ")}: ${stdout}${stderr}`);
  return stdout;
}

/** As if everything so far had happened 40 days ago. */
async function letTimePass(): Promise<void> {
  const path = join(dirname(demo.state.topologyFile), "control", "store.db");
  const store = await openStore(
    { ...threeRegions(), name: "orders-demo", store: { kind: "embedded", path } },
    folder,
    2000,
  );
  const signal = AbortSignal.timeout(10_000);
  const { records } = await store.list("incident/", signal);
  assert.ok(records.length > 0);
  for (const { key, value, revision } of records) {
    const incident = JSON.parse(value) as { readonly impactAt: number };
    const earlier = { ...incident, impactAt: incident.impactAt - 40 * 86_400_000 };
    const { kind } = await store.compareAndSwap(key, revision, JSON.stringify(earlier), signal);
    assert.equal(kind, "succeeded");
  }
  await store.close();
}

const primary = async () =>
  (JSON.parse(await done("status", "--json")) as StatusView).dataStores[0]?.primary?.region;

test("a month after the last change of primary, a scheduled drill switches over and back in the configured hour, and is recorded", async () => {
  await done("switchover", "orders-db", "--to", "eu-central");
  await letTimePass();
  const text = await done("apply", "--print");
  const next = join(folder, "next.yaml");
  // Before that hour is over, all regions must apply the topology, and be healthy for a minute.
  const hour = new Date(Date.now() + 240_000).getUTCHours();
  writeFileSync(next, text.replace(/^( *)leaseProfile:/m, `$1rehearse: { hour: ${hour} }\n$&`));
  await done("apply", next, "--yes");
  let drills: readonly DrillRecord[] = [];
  await eventually("it has rehearsed", 420_000, async () => {
    drills = JSON.parse(await done("drill", "history", "--json")) as readonly DrillRecord[];
    return drills.length > 0;
  });
  const [drill] = drills;
  assert.deepEqual([drill?.by, drill?.outcome, drill?.problems], ["holdfast", "met", []]);
  assert.equal(await primary(), "eu-central", "it is back where it was");
});

test("the auditors' export is complete, and one changed byte is detected without an agent", async () => {
  await done("switchover", "orders-db", "--reason", "new disks");
  const [change] = (
    JSON.parse(await done("incident", "list", "--json")) as readonly {
      readonly id: string;
      readonly title: string;
    }[]
  ).filter(({ title }) => title.startsWith("switchover"));
  await done("review", change?.id ?? "", "--action", "tell the shops before", "--owner", "ada");
  await done("review", change?.id ?? "", "--done", "1", "--how", "a page for the shops");
  const out = join(folder, "year");
  assert.match((await command("evidence", "--to", "2026-02-30", out)).stderr, /2026-02-30 is not a date/);
  await eventually("all of it is in the audit", 30_000, async () => {
    rmSync(out, { recursive: true, force: true });
    await done("evidence", out);
    return readFileSync(join(out, "index.html"), "utf8").includes("a page for the shops");
  });
  const { items } = JSON.parse(readFileSync(join(out, "evidence.json"), "utf8")) as {
    readonly items: readonly EvidenceItem[];
  };
  // A busy machine may add an incident.
  const kinds = new Set(items.map(({ kind }) => kind).filter((kind) => kind !== "incident"));
  assert.deepEqual([...kinds].toSorted(), ["drill", "plan", "switchover"]);
  const wanted = items.find(({ people }) => people.some((one) => one.includes("new disks")));
  assert.ok(wanted, "who wanted the switchover, and why");

  const check = () => holdfast(["evidence", "--check", out], { env: { HOLDFAST_STATE: undefined } });
  assert.equal((await check()).code, 0);
  const sign = ["-in", "SHA256SUMS", "-sigfile", "SHA256SUMS.sig"];
  execFileSync("openssl", ["pkeyutl", "-verify", "-pubin", "-inkey", "key.pem", "-rawin", ...sign], {
    cwd: out,
  });
  for (const name of ["audit.jsonl", "evidence.json", "index.html", "SHA256SUMS", "key.pem"]) {
    const file = join(out, name);
    const whole = readFileSync(file);
    const changed = Buffer.from(whole);
    changed[whole.length - 1] = (changed.at(-1) ?? 0) ^ 1;
    writeFileSync(file, changed);
    const { code, stderr } = await check();
    assert.equal(code, 8, stderr);
    assert.match(stderr, new RegExp(name.replace(".", "\\.")));
    writeFileSync(file, whole);
  }
});
