/** The verdicts at the end of `lab chaos --installed`. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { collectOnSignal, collectSignal } from "../../../src/lab/collect-garbage.ts";
import type { RequestRecord } from "../../../src/lab/load/record.ts";
import { LabProcess } from "../../../src/lab/process.ts";
import { AcknowledgedOrders } from "../../../src/lab/soak/acknowledged-orders.ts";
import { type Growth, judgeGrowth, type Series } from "../../../src/lab/soak/growth.ts";
import { crashesOf, kindsThatNeverSucceed } from "../../../src/lab/soak/product-failures.ts";

const mebibyte = 2 ** 20;
const cases: readonly [string, Series["resource"], number, (minute: number) => number, Growth][] = [
  ["a leak of 2 MiB a minute", "memory", 60, (n) => 2 * n * mebibyte, "unbounded"],
  ["a leak under a larger sawtooth", "memory", 60, (n) => (2 * n + 50 * (n % 4)) * mebibyte, "unbounded"],
  ["one leaked descriptor a minute", "descriptors", 60, (n) => n, "unbounded"],
  ["a leak in a short run", "descriptors", 16, (n) => 100 * n, "too-short"],
  ["a single step", "descriptors", 60, (n) => (n < 30 ? 50 : 500), "bounded"],
  ["a store that is compacted", "etcd", 60, (n) => 10 * (n % 5) * mebibyte, "bounded"],
  ["WAL that fills its budget", "wal", 60, (n) => 12 * n * mebibyte, "rising"],
  ["WAL that passes its budget", "wal", 60, (n) => 17 * n * mebibyte, "unbounded"],
];

for (const [title, resource, minutes, valueAt, growth] of cases)
  test(`resource growth is classified as ${growth} for ${title}`, () => {
    const samples = Array.from({ length: minutes + 1 }, (_, n) => ({ atMs: n * 60_000, value: valueAt(n) }));
    assert.equal(judgeGrowth({ resource, of: "west", samples }), growth);
  });

test("a restored copy must have each order that survived its round, once and with its ID", () => {
  const stored = (...rows: readonly [id: string, item: string][]) => ({
    orders: rows.map(([id, item]) => ({ id, item, key: null, epoch: 1, member: "pg-west" })),
    keys: [],
  });
  const requests = ["a", "b", "c"].map((id, number) => ({ number, receipt: { id } }) as RequestRecord);
  const orders = new AcknowledgedOrders();
  const complete = stored(["a", "r-0"], ["b", "r-1"], ["z", "journey"]);
  orders.add([{ run: "r", requests }], complete);
  assert.deepEqual(orders.compare(complete), { lost: 0, doubled: 0 });
  assert.deepEqual(orders.compare(stored(["a", "r-0"], ["x", "r-0"])), { lost: 1, doubled: 1 });
});

test("a kind of planned operation that always fails is reported", () => {
  const failed = (kind: "restart" | "failback" | "switchover", length: number) =>
    Array.from({ length }, () => ({ kind, status: "failed" as const }));
  const requests = [...failed("restart", 4), ...failed("failback", 1), ...failed("switchover", 4)];
  assert.deepEqual(kindsThatNeverSucceed([...requests, { kind: "switchover", status: "succeeded" }]), [
    "restart",
  ]);
});

test("an exit counts as a crash unless the lab killed the process", async () => {
  const exits = new EventTarget();
  const agent = new LabProcess({
    name: "agent",
    role: "agent",
    region: "west",
    command: "sleep",
    args: ["60"],
    env: {},
    logFile: "/dev/null",
    readyText: "",
    onEnd: () => exits.dispatchEvent(new Event("exit")),
  });
  for (const end of [() => agent.kill("SIGKILL", true), () => agent.signal("SIGHUP")]) {
    agent.start();
    end();
    await once(exits, "exit");
  }
  await agent.end();
  assert.deepEqual(crashesOf(agent), ["agent crashed: SIGHUP"]);
});

test("a process collects its garbage on the lab's signal", () => {
  const script = `
    const garbage = new WeakRef({});
    process.on("${collectSignal}", () => process.stdout.write(typeof garbage.deref(), () => process.exit()));
    setInterval(() => process.kill(process.pid, "${collectSignal}"), 10);`;
  assert.equal(
    execFileSync(process.execPath, [...collectOnSignal, "-e", script], { encoding: "utf8" }),
    "undefined",
  );
});
