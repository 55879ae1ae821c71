/** PostgreSQL settings in a topology, and their validation without a server. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { diffTopologies } from "../../../src/core/config/diff.ts";
import { compile, edit, exampleText, topologyOf } from "./text.ts";

const three = exampleText("three-regions.yaml");
const saying = (words: string) => edit(three, "  members: # the first", `${words}\n  members: # the first`);

test("setting names are lower-cased, and values are kept as PostgreSQL reads them", () => {
  const text = saying(
    "  settings: { Shared_Buffers: 8GB, max_connections: 300, jit: false, work_mem: '5MB' }",
  );
  const [store] = topologyOf(text).dataStores;
  assert.deepEqual(store?.settings, {
    shared_buffers: "8GB",
    max_connections: "300",
    jit: "false",
    work_mem: "5MB",
  });
});

test("a topology without PostgreSQL fields keeps its digest from before those fields existed", () => {
  const [store] = topologyOf(three).dataStores;
  for (const word of ["settings", "preload", "hba", "databases", "roles", "locale"])
    assert.ok(!Object.hasOwn(store ?? {}, word), word);
  assert.equal(topologyOf(three).digest, topologyOf(saying("  settings:")).digest);
  assert.notEqual(topologyOf(three).digest, topologyOf(saying("  settings: { jit: off }")).digest);
});

test("databases and roles get their defaults", () => {
  const [store] = topologyOf(
    saying("  databases: [{ name: shop }]\n  roles: [{ name: reporting }]"),
  ).dataStores;
  assert.deepEqual(store?.databases, [{ name: "shop", owner: "app", extensions: [] }]);
  assert.deepEqual(store?.roles, [{ name: "reporting", login: true, memberOf: [] }]);
});

const refused: readonly (readonly [words: string, message: RegExp, hint: RegExp])[] = [
  [
    "  settings: { fsync: off }",
    /fsync cannot be set to "off"/,
    /a power cut corrupts the member's data: leave it out/,
  ],
  ["  settings: { wal_level: minimal }", /wal_level/, /use replica or logical/],
  ["  settings: { work-mem: 5MB }", /cannot be set: write it as work_mem/, /correct it/],
  ["  settings: { jit: on, JIT: off }", /JIT is listed twice/, /keep one/],
  [
    "  settings: { shared_preload_libraries: 'a, b' }",
    /has its own field/,
    /write it as spec\.preload: \[a, b\]/,
  ],
  ['  settings: { log_line_prefix: "%m\\n" }', /control character/, /correct it/],
  ["  settings: { work_mem: { a: 1 } }", /found a mapping/, /such as 8GB/],
  ["  hba: [all all 10.0.0.0/8 md5]", /it begins with all/, /host all reporting/],
  ["  hba: [host all all 10.0.0.7 md5]", /lacks its mask: write 10\.0\.0\.7\/32/, /./],
  ["  hba: ['host all all 10.0.0.0/8 scram']", /scram is not an authentication method/, /./],
  ["  hba: [host all all]", /a field is missing: host DATABASE USER ADDRESS METHOD/, /./],
  ["  databases: [{ name: shop }, { name: shop }]", /"shop" is listed twice/, /keep one/],
  ["  databases: [{ name: shop, owner: shopp }]", /unknown role "shopp"/, /add it to spec\.roles/],
  ["  databases: [{ name: template1 }]", /reserved by PostgreSQL/, /another name/],
  ["  roles: [{ name: holdfast }]", /a role reserved by Holdfast/, /another name/],
  ["  roles: [{ name: pg_mine }]", /begins with pg_/, /another name/],
  [`  hba: ['host all "a 10.0.0.0/8 md5']`, /a quote is never closed/, /./],
];

for (const [words, message, hint] of refused)
  test(`rejected with a fix: ${words.trim()}`, () => {
    const compiled = compile(saying(words));
    assert.ok(compiled.kind === "invalid");
    const [problem] = compiled.problems;
    assert.match(problem?.message ?? "", message);
    assert.match(problem?.hint ?? "", hint);
    assert.equal(compiled.problems.length, 1);
  });

test("typical pg_hba.conf rules are accepted", () => {
  const rules = [
    "local   all             postgres                                peer",
    "host all all 127.0.0.1 255.255.255.255 scram-sha-256",
    "hostssl all +staff .example.org cert clientcert=verify-full map=x",
    'host "a b", c all samenet ldap ldapserver=ldap.example "ldapprefix=cn=" # why',
    "host\tall\tall\t::1/128\treject",
  ];
  const text = saying(`  hba:\n${rules.map((rule) => `    - ${JSON.stringify(rule)}`).join("\n")}`);
  assert.deepEqual(topologyOf(text).dataStores[0]?.hba, rules);
});

test("a change of settings names the command that applies it", () => {
  const changes = diffTopologies(
    topologyOf(three),
    topologyOf(saying("  settings: { shared_buffers: 8GB }")),
  );
  assert.match(changes[0]?.beware ?? "", /holdfast restart/);
});
