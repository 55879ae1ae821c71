/** Before a host joins, it lists the ports at which it cannot reach the other hosts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { closedPorts, unreachableStoreProblem } from "../../src/cli/setup/reachability.ts";
import { formatAddress } from "../../src/core/config/decoding/units.ts";
import { compileTopology } from "../../src/core/config/spec.ts";
import { starterText } from "../../src/core/config/starter.ts";

const text = starterText({
  name: "shop",
  mode: "auto",
  etcd: [],
  servicePort: null,
  stateDir: "/srv",
  regions: [
    { name: "west", host: "10.1.0.5", votesOnly: false },
    { name: "east", host: "10.2.0.5", votesOnly: false },
    { name: "north", host: "10.3.0.5", votesOnly: true },
  ],
});
const compiled = compileTopology({ text, file: "shop.yaml", baseDir: "/" }, () => "");
assert.ok(compiled.kind === "valid");
const { topology } = compiled;

function reportOf(region: string, problems: Readonly<Record<string, string>>): Promise<readonly string[]> {
  return closedPorts(topology, region, "10.1.0.5", true, async (address) => {
    const at = formatAddress(address);
    return problems[at] ?? problems[address.host] ?? "";
  });
}

test("closed ports are listed together for each host that is up", async () => {
  assert.deepEqual(await reportOf("east", {}), []);
  const [first = "", ...more] = await reportOf("east", {
    "10.1.0.5:2380": "no answer",
    "10.1.0.5:7434": "no answer",
    "10.1.0.5:7433": "ECONNREFUSED",
    // It is not set up yet.
    "10.3.0.5": "no answer",
  });
  assert.match(first, /^this host gets no answer from 10\.1\.0\.5 on TCP 2380, 7434: let /);
  assert.deepEqual(more, []);
  assert.match(
    (await reportOf("east", { "10.1.0.5": "no answer" })).join(),
    /TCP 2379, 2380, 7400, 7433, 7434:/,
  );
});

test("a witness needs the members' replication ports, but not their gates", async () => {
  assert.deepEqual(await reportOf("north", { "10.2.0.5:7433": "no answer" }), []);
  assert.match(
    (await reportOf("north", { "10.1.0.5:7434": "no answer" })).join(),
    /10\.1\.0\.5 on TCP 7434:/,
  );
});

test("an unresolvable host name appears in the error", async () => {
  const [unknown = ""] = await reportOf("north", { "10.2.0.5": "getaddrinfo ENOTFOUND" });
  assert.match(unknown, /cannot resolve the address of 10\.2\.0\.5: .*\/etc\/hosts/);
});

test("an external etcd must respond on at least one endpoint", async () => {
  const only = (open: string) => async (address: { readonly host: string }) =>
    address.host === open ? "" : "connect ECONNREFUSED";
  assert.equal(await unreachableStoreProblem(topology, only("10.2.0.5")), null);
  assert.match(
    (await unreachableStoreProblem(topology, only(""))) ?? "",
    /no answer .*https:\/\/10\.1\.0\.5:2379, .*ECONNREFUSED$/,
  );
});
