/** Where a WAL copy may be placed. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { lint } from "../../../src/core/config/analysis/lint.ts";
import { assumptionsFor } from "../../../src/core/config/analysis/recovery.ts";
import { compileTopology } from "../../../src/core/config/spec.ts";
import { starterText } from "../../../src/core/config/starter.ts";
import { composeTopology } from "../../../src/lab/compose.ts";
import { topologyOf } from "./text.ts";

const members = ["west", "central"].map((name, index) => ({
  name,
  jurisdiction: "eu",
  agentPort: 7000 + index,
  servicePort: 8000 + index,
  member: { name: `pg-${name}`, port: 5000 + index, gatePort: 6000 + index, dataDir: `/data/${name}` },
}));
const witness = { name: "far", jurisdiction: "ch", role: "witness", agentPort: 7009 } as const;

function compile(more: object, region = "far") {
  const store = { kind: "embedded", path: "/control/store.db" } as const;
  const walCopy = { region, folder: "/srv/wal" };
  const text = composeTopology({ store, walCopy, regions: [...members, witness], ...more });
  const compiled = compileTopology({ text, file: "holdfast.yaml", baseDir: "/" }, (each) => each);
  return compiled.kind === "valid"
    ? { topology: compiled.topology, problems: "" }
    : { topology: null, problems: compiled.problems.map(({ message }) => message).join() };
}

test("a WAL copy needs a region without a member, in an allowed jurisdiction", () => {
  const { topology, problems } = compile({});
  assert.ok(topology, problems);
  const [store] = topology.dataStores;
  assert.deepEqual(store?.walCopy, {
    name: `${store?.name}-wal`,
    region: "far",
    host: "127.0.0.1",
    folder: "/srv/wal",
  });
  assert.ok(
    !lint(topology, assumptionsFor(topology.store)).some(({ code }) => code === "acknowledgements-all"),
  );
  assert.match(compile({}, "west").problems, /"west" has a member/);
  assert.match(
    compile({ jurisdictions: ["eu"] }).problems,
    /WAL contains row data, and "far" is in jurisdiction "ch"/,
  );
  const replication = { kind: "asynchronous", rpoMs: 5000 };
  assert.match(compile({ replication }).problems, /no commit waits for the WAL copy/);
});

test("the starter topology has a WAL copy with two members and a witness, but not with three members", () => {
  const first = (third: boolean) =>
    topologyOf(
      starterText({
        name: "shop",
        mode: "auto",
        servicePort: null,
        etcd: [],
        stateDir: "/var/lib/holdfast",
        regions: ["a", "b", "c"].map((name, at) => ({
          name,
          host: `10.0.0.${at}`,
          votesOnly: third && at === 2,
        })),
      }),
    ).dataStores[0]?.walCopy;
  assert.equal(first(true)?.region, "c");
  assert.equal(first(false), undefined);
});
