/** What DNS clients see during many changes from two appliers, one of which is repeatedly suspended. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { types } from "../../../../src/core/dns/record.ts";
import type { SignedTable } from "../../../../src/core/model/routing.ts";
import { ask, read } from "../../../core/dns/parts/ask.ts";
import { exchangeAll } from "../../../edge/dns/parts/client.ts";
import { dnsOf, tableOf } from "../../../edge/dns/parts/zone.ts";
import { edgeConfig, folder, startHere, until } from "../../../edge/parts/edges.ts";
import { adminToken, signed } from "../../../edge/parts/tables.ts";

/** The target is a thousand (`HOLDFAST_DNS_CHANGES=1000`). Fewer keep the suite fast. */
const changes = Number(process.env.HOLDFAST_DNS_CHANGES ?? 100);
/** Of every 50 changes the second applier misses 20. */
const [roundOf, stoppedAt, continuedAt] = [50, 20, 40];
const askedEveryMs = 10;

const dir = folder();
after(() => dir[Symbol.dispose]());
const west = await startHere(edgeConfig(`${dir.path}/west`, { dns: dnsOf() }));
const central = await startHere(edgeConfig(`${dir.path}/central`, { name: "edge-central", dns: dnsOf() }));
after(async () => {
  await west[Symbol.asyncDispose]();
  await central[Symbol.asyncDispose]();
});

interface Applier {
  readonly child: ChildProcess;
  /** The edges' reports, as `GENERATION KIND`. */
  readonly told: readonly string[];
  bring(table: SignedTable): void;
}

function startApplier(): Applier {
  const main = fileURLToPath(new URL("../../../edge/dns/parts/applier.ts", import.meta.url));
  const child = spawn(process.execPath, [main, adminToken, west.admin, central.admin], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  after(() => child.kill("SIGKILL"));
  const told: string[] = [];
  createInterface(child.stdout as Readable).on("line", (line) => told.push(line));
  return { child, told, bring: (table) => child.stdin?.write(`${JSON.stringify(table)}\n`) };
}

/** Queries one edge at a steady rate until `isOver`, and returns the number of queries. */
async function watch(port: number, isOver: () => boolean): Promise<number> {
  const questions = [ask("www.shop.example.com", types.A), ask("shop.example.com", types.SOA)];
  const start = performance.now();
  let newest = 0;
  let asked = 0;
  for (; !isOver(); asked++) {
    const [addresses = null, soa = null] = await exchangeAll(port, questions);
    assert.ok(addresses !== null && soa !== null, "silence");
    assert.notEqual(read(addresses).answers.length, 0, "an empty response");
    const data = read(soa).answers[0]?.data ?? "";
    const serial = Buffer.from(data.slice(-20), "latin1").readUInt32BE(0);
    assert.ok(newest <= serial, `serial ${serial} after ${newest}`);
    newest = serial;
    await pause(Math.max(0, start + asked * askedEveryMs - performance.now()));
  }
  assert.equal(newest % 2 ** 20, changes, "the last change is seen");
  return asked;
}

test("no client gets an empty or older DNS response during many changes, even if an updater is suspended and resumes", async (context) => {
  const [steady, stopped] = [startApplier(), startApplier()];
  const bring = async (generation: number, ...regions: readonly string[]) => {
    const table = signed(tableOf(generation, ...regions));
    for (const applier of [steady, stopped]) applier.bring(table);
    const isThere = (line: string) => line.startsWith(`${generation} `);
    await until(() => steady.told.filter(isThere).length === 2, `both edges have table ${generation}`);
  };
  await bring(1, "west", "central");
  const ports = [west, central].map(({ dns }) => dns?.port ?? 0);
  await until(async () => {
    const answers = await Promise.all(
      ports.map((port) => exchangeAll(port, [ask("shop.example.com", types.SOA)])),
    );
    return answers.every(([answer]) => answer && read(answer).code === 0);
  }, "both edges answer");
  let isOver = false;
  const start = performance.now();
  const watching = Promise.all(ports.map((port) => watch(port, () => isOver)));
  for (let generation = 2; generation <= changes; generation++) {
    if (generation % roundOf === stoppedAt) stopped.child.kill("SIGSTOP");
    if (generation % roundOf === continuedAt) stopped.child.kill("SIGCONT");
    await bring(generation, ...(generation % 2 === 0 ? ["central"] : ["west", "central"]));
  }
  stopped.child.kill("SIGCONT");
  await until(
    () => stopped.told.length === 2 * changes,
    "the applier that was stopped has brought all it had",
  );
  // The DNS thread gets the table a moment after the edge.
  await pause(200);
  isOver = true;
  const seconds = (performance.now() - start) / 1000;
  const asked = await watching;
  context.diagnostic(
    `${changes} changes; asked ${asked.map((each) => Math.round(each / seconds))} times a second`,
  );
  const refused = stopped.told.filter((line) => line.endsWith(" refused"));
  assert.ok(0 < refused.length, "the applier that was stopped came with older tables");
});
