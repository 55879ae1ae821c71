/** Tabletop exercises: decisions, pages and the debrief. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { cautiously, examples, played } from "../../cli/tabletop-player.ts";
import { exampleText, topologyOf } from "../../core/config/text.ts";
import { isThorough } from "../../thorough.ts";

const threeRegions = exampleText("three-regions.yaml");
const document = (kind: string, name: string, spec: string) =>
  `---\napiVersion: holdfast/v1\nkind: ${kind}\nmetadata: { name: ${name} }\nspec: ${spec}\n`;
const pager = document("Notification", "on-call", '{ to: { webhook: { url: "https://pager.example" } } }');

/** The two largest examples take most of the time, and test/full/cli/tabletop.test.ts plays every outage on them. */
const large = isThorough ? [] : ["hosts-and-zones.yaml", "sovereignty.yaml"];

for (const [file, topology] of [...examples].filter(([file]) => !large.includes(file)))
  test(`${file}: the loss of a region pages, and writes resume elsewhere`, async () => {
    const { isServed, exercise, text, missing } = await played(topology, "region", cautiously);
    assert.ok(isServed && exercise.world.lease()?.epoch === 2, text);
    assert.equal(exercise.pager.pages[0]?.message.urgency, "page");
    assert.ok(missing.includes("notification"));
  });

test("in mode approve, the time that the players take counts against the RTO", async () => {
  const topology = topologyOf(threeRegions.replace("mode: auto", "mode: approve") + pager);
  const [quick, slow, absent] = [
    await played(topology, "region", () => ["approve"], { thinkMs: 2000 }),
    await played(topology, "region", () => ["nonsense", "approve"], { thinkMs: 10_000 }),
    await played(topology, "region", () => []),
  ];
  assert.deepEqual(
    [quick.drill.outcome, slow.drill.outcome, absent.drill.outcome],
    ["met", "missed", "missed"],
  );
  assert.ok(20_000 < slow.writeGapMs && slow.isServed && !absent.isServed);
  assert.ok(0 < (quick.drill.detectedMs ?? 0));
  assert.deepEqual(quick.missing, ["leave eu-west/requests", "checks"]);
});

test("a long discussion counts in full while writes are stopped", async () => {
  const text = exampleText("two-regions-and-witness.yaml")
    .replace(/mode: \w+/, "mode: approve")
    .replace(/rto: \w+/, "rto: 150s");
  const { writeGapMs, drill } = await played(topologyOf(text), "region", () => ["approve"], {
    thinkMs: 160_000,
  });
  assert.deepEqual([160_000 < writeGapMs, drill.outcome], [true, "missed"]);
});

test("players may type the commands as they would in a shell", async () => {
  const topology = topologyOf(threeRegions.replace("mode: auto", "mode: approve"));
  const { text, events } = await played(topology, "region", () => [
    "holdfast status",
    "holdfast approve another-db",
    "sudo holdfast approve",
    'holdfast failover orders-db --if-epoch 2 --reason "west is gone" --allow-data-loss',
  ]);
  assert.deepEqual(text.match(/^.*(?= is not one of the choices)/gm), ['"holdfast approve another-db"']);
  assert.equal(events.filter(({ who }) => who === "operator").length, 2);
});

test("the debrief asks for no post-failover checks if the primary only restarts", async () => {
  const topology = topologyOf(threeRegions.replace("mode: auto", "mode: approve"));
  const { missing } = await played(topology, "crash", () => []);
  assert.deepEqual(missing, ["notification"]);
});

test("writes that an asynchronous standby lacked are counted as lost, and the debrief notes that no plan reviews them", async () => {
  const text = exampleText("two-regions-and-witness.yaml")
    .replace(/ {4}synchronous:\n.*\n.*\n/, "    asynchronous: { rpo: 5s, strict: false }\n")
    .replace("rpo: 0s", "rpo: 5s");
  const result = await played(topologyOf(text + pager), "partition", cautiously);
  assert.ok(0 < result.lostWrites && result.lostMs <= 5000 && result.objectivesMet, result.text);
  assert.ok(result.missing.includes("lost-writes"));
});

const twoRegions = topologyOf(
  exampleText("hosts-and-zones.yaml")
    .replace(/---\n[^-]*name: north[^-]*/, "")
    .replace("10.2.1.5:2379", "10.1.2.5:2379")
    .replace("10.3.1.5:2379", "10.1.3.5:2379")
    .replace("{ name: east }\nspec:\n", "$&  votes: false\n") + pager,
);

for (const outage of ["region", "partition"])
  test(`${outage}: with two regions, the non-voting one pages, and serves only after the control store is recovered`, async () => {
    const result = await played(twoRegions, outage, function* (exercise) {
      assert.deepEqual([0 < exercise.pager.pages.length, exercise.canOrder()], [true, false]);
      yield "force";
      assert.ok(!exercise.isServed());
      yield "recover";
    });
    assert.ok(60_000 < (result.chronicle.t1 ?? 0), result.text);
    assert.ok(result.isServed && result.missing.includes("recover"), result.text);
  });

test("stopping the exercise before its second fault does not avoid that fault", async () => {
  const { isServed, drill } = await played(topologyOf(threeRegions), "two-regions", () => ["end"]);
  assert.deepEqual([isServed, drill.outcome], [false, "missed"]);
});

test("a lasting outage of the whole control store pages once, although writes succeed", async () => {
  const topology = topologyOf(exampleText("two-regions-and-witness.yaml") + pager);
  const { exercise, isServed, chronicle } = await played(topology, "control-store", () => []);
  assert.deepEqual([isServed, exercise.pager.pages.map(({ message }) => message.urgency)], [true, ["page"]]);
  assert.ok(60_000 < (chronicle.t1 ?? 0));
});

test("a recovery is refused while the control store has a quorum", async () => {
  const topology = topologyOf(exampleText("two-regions-and-witness.yaml"));
  const { exercise, missing } = await played(topology, "crash", () => ["recover"]);
  assert.ok(!exercise.isStoreRecovered && exercise.isServed() && !missing.includes("recover"));
});

test("a user-defined plan starts after a failover, and a declined step and those after it are reported as missing", async () => {
  const steps = `[
    { name: move, do: { leave: {} } },
    { name: scale, do: { command: { run: scale-out } } },
    { name: call, do: { person: { text: call the payment provider } } },
    { name: tell, do: { request: { url: "https://status.example/moved" } } }]`;
  const topology = topologyOf(
    threeRegions + pager + document("Plan", "lose", `{ afterFailover: true, steps: ${steps} }`),
  );
  const [refused, confirmed] = [
    await played(topology, "region", () => ["n"]),
    await played(topology, "region", () => ["y"]),
  ];
  assert.deepEqual(refused.missing, ["lose eu-west/call", "lose eu-west/tell", "checks"], refused.text);
  assert.deepEqual(confirmed.missing, ["checks"]);
  assert.equal(confirmed.exercise.status()?.regions[0]?.state, "drained");
});
