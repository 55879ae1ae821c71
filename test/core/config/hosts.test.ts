/** Invalid hosts and zones in the topology. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { compile, edit, exampleText } from "./text.ts";

const text = exampleText("hosts-and-zones.yaml");
const zone = "survive: zone, rpo: 5s";

for (const [from, to, line, reason] of [
  ["host: west-b, address", "host: east-a, address", "pg-west-b", /no host "east-a"/],
  ["host: west-b, address", "address", "pg-west-b", /the field "host" is missing/],
  ["host: west-b, address", "host: west-a, address", "pg-west-b", /already has a member/],
  ["host: west-b, tcp", "host: west-a, tcp", "pg-west-b", /no edge/],
  ["name: east-b, zone", "name: west-a, zone", "10.2.2.5:7400", /used twice/],
  ["name: east-b, zone", "name: north, zone", "10.2.2.5:7400", /used twice/],
  ["10.1.2.5:7400", "10.1.1.5:7400", "name: west-b", /used twice/],
  ["  hosts:", '  agent: "10.1.9.5:7400"\n  hosts:', "10.1.9.5", /either/],
  ["10.3.1.5:2379", "10.1.2.5:2379", "endpoints", /2 of 3 members of etcd/],
  [zone, "survive: zone", "survive", /need an RPO/],
  [zone, "rpo: 5s", "rpo", /an RPO does not apply/],
  [zone, `${zone}, acknowledgements: 3`, "survive", /other zones of "west", which have 2/],
  [zone, "survive: region, acknowledgements: 3", "survive", /other regions, which have 2/],
  ["  members:", "  walCopy: { region: north, folder: /srv/wal }\n  members:", "walCopy", /no commit waits/],
] as const)
  test(`refused at its line: ${to.trim().split("\n")[0]}`, () => {
    const changed = edit(text, from, to);
    const compiled = compile(changed);
    assert.ok(compiled.kind !== "valid");
    const problem = compiled.problems.find(({ message }) => reason.test(message));
    assert.equal(problem?.line, changed.split("\n").findIndex((one) => one.includes(line)) + 1);
  });
