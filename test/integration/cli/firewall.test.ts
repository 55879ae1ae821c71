/** `holdfast config firewall` prints no rules that nftables would reject. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { holdfast } from "../../cli/run.ts";

const firewall = (...options: readonly string[]) =>
  holdfast(["config", "firewall", "examples/topologies/three-regions.yaml", "--host", "eu-west", ...options]);

test("an address with an IPv6 zone is refused, and its suggested replacement is accepted", async () => {
  for (const option of ["--clients", "--operators", "--peer-networks"]) {
    const { code, stdout, stderr } = await firewall(option, "fe80::1%eth0/64");
    assert.deepEqual([code, stdout], [2, ""], option);
    assert.ok(stderr.includes(" fe80::1/64"), stderr);
  }
  const { code, stdout } = await firewall("--clients", "fe80::1/64");
  assert.deepEqual([code, stdout.includes("{ fe80::1/64 }")], [0, true]);
});
