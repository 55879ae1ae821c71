/** An external data store in the topology that `init --no-postgres` writes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { starterText } from "../../../src/core/config/starter.ts";
import { tcpRoutesAt } from "../../../src/core/model/topology.ts";
import { compile, edit, topologyOf } from "./text.ts";

const regions = ["west", "east", "north"].map((name, at) => ({
  name,
  host: `10.${at + 1}.0.5`,
  votesOnly: at === 2,
}));
const bare = starterText({
  name: "shop",
  mode: "auto",
  postgres: false,
  regions,
  servicePort: 8080,
  etcd: [],
  stateDir: "/var/lib/holdfast",
});
const text = `${bare}  dataStores: [crm]
---
apiVersion: holdfast/v1
kind: ExternalDataStore
metadata: { name: crm }
spec:
  rpo: 5s
  members: [{ region: west, address: "10.1.0.20:3306" }, { region: east, address: "10.2.0.20:3306" }]
  commands: { status: crm, fence: crm, promote: crm }
  listen: { edge-west: "10.1.0.5:7306" }
`;

function pathsIn(source: string): readonly string[] {
  const compiled = compile(source);
  return (compiled.kind === "valid" ? compiled.warnings : compiled.problems).map(({ path }) => path);
}

test("services follow it, and each listed edge has a route to its members", () => {
  const topology = topologyOf(text);
  assert.deepEqual([topology.dataStores, topology.services[0]?.dataStores], [[], ["crm"]]);
  assert.deepEqual(tcpRoutesAt(topology, "edge-west")[0]?.targets.east, { host: "10.2.0.20", port: 3306 });
  assert.deepEqual(tcpRoutesAt(topology, "edge-east"), []);
});

test("a mistake is reported at its field", () => {
  for (const [before, after, path] of [
    ["east, address", "west, address", "ExternalDataStore/crm spec.members[1].region"],
    ["east, address", "north, address", "ExternalDataStore/crm spec.members[1].region"],
    [":7306", ":7480", "ExternalDataStore/crm spec.listen.edge-west"],
    ['  http: "10.1', '  tcp: { crm: "10.1.0.5:7432" }\n  http: "10.1', "Edge/edge-west spec.tcp.crm"],
  ] as const)
    assert.deepEqual(pathsIn(edit(text, before, after)), [path]);
});

test("afterFailover gets a warning only if no data store can fail over", () => {
  const plan = `---
apiVersion: holdfast/v1
kind: Plan
metadata: { name: scale }
spec: { afterFailover: true, steps: [{ name: out, do: { command: { run: scale-out } } }] }
`;
  assert.deepEqual([pathsIn(bare + plan), pathsIn(text + plan)], [["Plan/scale spec.afterFailover"], []]);
});
