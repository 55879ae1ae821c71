/** The settings of a host behind NAT. `full/cli/nat.test.ts` uses them behind real gateways. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseListen, parsePeerNetworks } from "../../src/host/network/nat.ts";

const invalid = { code: "HOLDFAST_ADDRESS_UNUSABLE" };

test("names and addresses of both families map to local addresses, and ports are refused", () => {
  assert.deepEqual(Object.fromEntries(parseListen("DB.example=0.0.0.0, [2001:db8::1]=[fd00::1],")), {
    "db.example": "0.0.0.0",
    "2001:db8::1": "fd00::1",
  });
  for (const text of ["10.0.0.5", "=10.0.0.5", "a=b", "a:7400=10.0.0.5", "a=10.0.0.5:7400", "a=::=::"])
    assert.throws(() => parseListen(text), invalid, text);
});

test("only addresses and ranges reach pg_hba.conf", () => {
  assert.deepEqual(parsePeerNetworks("10.0.0.1,10.244.0.0/16, fd00::1"), [
    "10.0.0.1/32",
    "10.244.0.0/16",
    "fd00::1/128",
  ]);
  for (const text of ["all", "10.0.0.0/33", "10.0.0.0/", "10.0.0.0/8 trust"])
    assert.throws(() => parsePeerNetworks(text), invalid, text);
});
