/**
 * Converting an existing pg_hba.conf for use behind a gate, without weakening any client's authentication.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { convertRulesForGate, type HbaRule } from "../../../../src/adapters/postgres/adopt/hba.ts";

const rule = (more: Partial<HbaRule>): HbaRule => ({
  line: 1,
  type: "host",
  databases: ["all"],
  users: ["all"],
  address: "127.0.0.1",
  netmask: "255.255.255.255",
  method: "scram-sha-256",
  options: null,
  ...more,
});

const forMd5 = (...rules: readonly Partial<HbaRule>[]) =>
  convertRulesForGate(rules.map(rule), true).flatMap(({ becomes }) => (becomes === null ? [] : [becomes]));

const kept = (...rules: readonly Partial<HbaRule>[]) =>
  convertRulesForGate(rules.map(rule)).flatMap(({ becomes }) => (becomes === null ? [] : [becomes]));

test("a password rule for an address applies to connections through the gate", () => {
  assert.deepEqual(
    kept({ type: "hostssl", databases: ["shop"], users: ["clerk", "+staff"], address: "10.0.0.0" }),
    ['host "shop" "clerk",+staff samehost scram-sha-256'],
  );
  assert.deepEqual(kept({ method: "md5" }), ["host all all samehost md5"]);
});

test("trust and ident rules require a password behind a gate, where all clients share one address", () => {
  for (const method of ["trust", "ident"])
    assert.deepEqual(kept({ method }), ["host all all samehost scram-sha-256"]);
  assert.deepEqual(kept({ method: "cert" }), []);
});

test("a rule that rejects one network does not reject all clients after conversion", () => {
  assert.deepEqual(kept({ method: "reject", address: "10.0.0.0" }), []);
  assert.deepEqual(kept({ method: "reject", address: "all", users: ["old"] }), [
    'host all "old" samehost reject',
  ]);
});

test("a rule that rejects connections by their encryption does not reject the gate", () => {
  for (const type of ["hostnossl", "hostssl", "hostgssenc", "hostnogssenc"])
    assert.deepEqual(kept({ type, method: "reject", address: "all" }, {}), [
      "host all all samehost scram-sha-256",
    ]);
});

test("roles with an MD5 password can still log in where a rule admitted them", () => {
  assert.deepEqual(forMd5({ method: "trust" }, { method: "md5", address: "10.0.0.0" }), [
    "host all all samehost md5",
  ]);
  assert.deepEqual(forMd5({}, { method: "md5", users: ["old"], address: "10.0.0.0" }), [
    "host all all samehost md5",
    'host all "old" samehost md5',
  ]);
  assert.deepEqual(forMd5({}), ["host all all samehost scram-sha-256"]);
});

test("an option keeps the quotes that it needs", () => {
  const options = ["ldapserver=ldap.example", "ldapbasedn=dc=example, dc=net"];
  assert.deepEqual(kept({ method: "ldap", options }), [
    'host all all samehost ldap ldapserver=ldap.example ldapbasedn="dc=example, dc=net"',
  ]);
});

test("an original rule is shown in pg_hba.conf syntax", () => {
  const shown = convertRulesForGate([rule({}), rule({ address: "fd00::", netmask: "ffff:ff00::" })]).map(
    ({ was }) => was,
  );
  assert.deepEqual(shown, [
    "host all all 127.0.0.1/32 scram-sha-256",
    "host all all fd00::/24 scram-sha-256",
  ]);
});

test("replication rules are dropped, socket rules are kept, and duplicates are removed", () => {
  assert.deepEqual(
    kept(
      { databases: ["replication"] },
      { type: "local", address: null, netmask: null, method: "peer", options: ["map=staff"] },
      {},
      { address: "::1" },
    ),
    ["local all all peer map=staff", "host all all samehost scram-sha-256"],
  );
});
