/** Every outage of the tabletop, on every data store of every example topology, and the command itself. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { drillsIn } from "../../../src/cli/drill/drill-file.ts";
import { outagesOf } from "../../../src/cli/tabletop/outages.ts";
import { holdfast } from "../../cli/run.ts";
import { cautiously, examples, played } from "../../cli/tabletop-player.ts";
import { folder } from "../../edge/parts/edges.ts";

for (const [file, topology] of examples)
  for (const dataStore of topology.dataStores)
    for (const { name } of outagesOf(topology, dataStore))
      test(`${file}, ${dataStore.name}: a cautious operator gets through the outage ${name}`, async (t) => {
        const result = await played(topology, name, cautiously, { dataStore, thinkMs: 5000 });
        const { isServed, lostWrites, lostMs, writeGapMs, text } = result;
        t.diagnostic(`${writeGapMs} ms without writes, ${lostWrites} lost`);
        assert.ok(isServed, text);
        assert.ok(dataStore.rpoMs === 0 ? lostWrites === 0 : lostMs <= dataStore.rpoMs, text);
      });

const example = fileURLToPath(new URL("../../../examples/topologies/sovereignty.yaml", import.meta.url));

test("the command reads decisions from its input, and writes a result that counts as a drill", async () => {
  using directory = folder();
  const args = ["test", "practice", "region", "--topology", example, "--data-store", "patients-us"];
  const { code, stdout } = await holdfast(args, { cwd: directory.path, input: "wait\napprove\nend\n" });
  assert.equal(code, 0, stdout);
  const [file = ""] = readdirSync(directory.path);
  const [drill] = drillsIn(readFileSync(join(directory.path, file), "utf8"));
  assert.deepEqual(typeof drill === "object" && [drill.failure, drill.outcome], ["region-kill", "met"]);
});

test("the command refuses an outage, a data store, a seed or a result file that it cannot use", async () => {
  const codeOf = async (...args: string[]) => (await holdfast(["test", "practice", ...args])).code;
  assert.deepEqual(
    await Promise.all([
      codeOf("zone", "--topology", example),
      codeOf("--topology", example, "--data-store", "none"),
      codeOf("--topology", example, "--seed", "x"),
      codeOf("--topology", example, "--json", join(example, "no", "result.json")),
      codeOf("region"),
    ]),
    [2, 2, 2, 3, 2],
  );
});

test("the command refuses a directory as its result before the exercise", async () => {
  using directory = folder();
  const { code, stdout } = await holdfast([
    "test",
    "practice",
    "--topology",
    example,
    "--json",
    directory.path,
  ]);
  assert.deepEqual([code, stdout], [3, ""]);
});

test("the command refuses a topology in mode observe before it simulates anything", async () => {
  using directory = folder();
  const file = join(directory.path, "holdfast.yaml");
  writeFileSync(file, readFileSync(example, "utf8").replace("mode: approve", "mode: observe"));
  assert.equal((await holdfast(["test", "practice", "--topology", file], { cwd: directory.path })).code, 3);
});
