/** Tables at an edge whose disk hangs or fails (TABLE-3). */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { closeSync, constants, openSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { edgeConfig, folder, startProcess, until } from "../../../edge/parts/edges.ts";
import { service, signed, table, target } from "../../../edge/parts/tables.ts";

const tableOf = (generation: number) =>
  signed(table(generation, { services: { orders: service([target("west", 1)]) } }));

type Edge = Awaited<ReturnType<typeof startProcess>>;
const isUnsaved = async (edge: Edge) =>
  /^holdfast_edge_table_unsaved(\{.*\})? 1$/m.test(await edge.metrics());

/** Each breaks the tables' directory after the first table, and returns a function that repairs it. */
const faults: Record<string, (tables: string, edge: Edge) => () => void> = {
  hangs(tables, edge) {
    // Opening a pipe without a reader blocks a thread, as a hung volume does. It has the name of the next temporary file.
    const pipe = join(tables, `${edge.child.pid}-1.tmp`);
    execFileSync("mkfifo", [pipe]);
    return () => closeSync(openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK));
  },
  fails(tables) {
    renameSync(tables, `${tables}.away`);
    writeFileSync(tables, "");
    return () => {
      rmSync(tables);
      renameSync(`${tables}.away`, tables);
    };
  },
};

for (const [name, breakDisk] of Object.entries(faults))
  for (const first of ["newer", "older"])
    test(`an edge whose disk ${name} applies tables and saves the newest later, if the first one offered is ${first}`, async () => {
      using state = folder();
      const tables = join(state.path, "tables");
      {
        await using edge = await startProcess(edgeConfig(state.path));
        await edge.apply(tableOf(2));
        assert.equal(await isUnsaved(edge), false);
        const repair = breakDisk(tables, edge);
        const { kind } = await edge.apply(tableOf(first === "newer" ? 3 : 1));
        assert.equal(kind, first === "newer" ? "applied" : "refused");
        // More than the process has threads for file I/O.
        for (const generation of [4, 5, 6, 7, 8, 9])
          assert.deepEqual(await edge.apply(tableOf(generation)), { kind: "applied", generation });
        assert.equal((await edge.apply(tableOf(8))).kind, "refused");
        assert.equal(await isUnsaved(edge), true);

        repair();
        await until(async () => !(await isUnsaved(edge)), "the table is saved");
        await until(
          () => readdirSync(tables).every((file) => file.endsWith(".json")),
          "no temporary file is left",
        );
      }
      await using again = await startProcess(edgeConfig(state.path));
      assert.equal((await again.apply(tableOf(9))).kind, "unchanged");
    });
