/** What a host allows a topology to add to PostgreSQL. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { predictSandboxConflicts } from "../../../src/adapters/postgres/server/checks/sandbox-conflicts.ts";
import { readSandboxPolicy, sandboxFileIn } from "../../../src/adapters/postgres/server/process/sandbox.ts";
import { AllowList, allowListIn } from "../../../src/agent/process/allow-list.ts";
import {
  deactivatePolicies,
  inactivePathOf,
  writeAllowList,
  writeSandboxPolicy,
} from "../../../src/cli/setup/postgres-policy.ts";
import { permissionsFor } from "../../../src/core/config/host-permissions.ts";
import { starterText } from "../../../src/core/config/starter.ts";
import { topologyOf } from "../../core/config/text.ts";
import { folder } from "../../edge/parts/edges.ts";

const regions = ["west", "east", "north"].map((name, index) => ({
  name,
  host: `10.0.0.${index + 1}`,
  votesOnly: name === "north",
}));
const starter = starterText({
  name: "shop",
  mode: "auto",
  regions,
  servicePort: null,
  etcd: [],
  stateDir: "/srv/shop",
});
const textWith = (command: string) =>
  starter.replace(/^ {2}members:/m, `  settings: { archive_command: ${command} }\n$&`);
const [plain, first, second] = [
  topologyOf(starter),
  topologyOf(textWith("first")),
  topologyOf(textWith("second")),
];

test("tuning, password rules and read access need no permission", () => {
  const settings = {
    shared_buffers: "4GB",
    wal_level: "logical",
    timezone: "Europe/Vienna",
    log_line_prefix: "%m [%p] ",
    archive_command: "",
    "pg_stat_statements.track": "all",
    "hnsw.ef_search": "100",
  };
  const hba = ["host shop,crm +staff 10.0.0.0/8 scram-sha-256", "local all all reject"];
  const roles = [{ name: "bi", login: true, memberOf: ["pg_read_all_data"] }];
  assert.deepEqual(permissionsFor({ settings, hba, roles }), []);
});

test("commands, libraries, paths and anything that can grant superuser access each need a permission", () => {
  const commands = ["archive", "restore", "archive_cleanup", "recovery_end", "ssl_passphrase"].map(
    (name) => `${name}_command`,
  );
  for (const name of [
    ...commands,
    "jit_provider",
    "dynamic_library_path",
    "log_directory",
    "log_filename",
    "external_pid_file",
  ])
    assert.deepEqual(permissionsFor({ settings: { [name.toUpperCase()]: "true" } }), [
      `setting ${name} = true`,
    ]);
  for (const name of ["session_preload_libraries", "archive_library", "oauth_validator_libraries"])
    assert.deepEqual(permissionsFor({ settings: { [name]: "a, /tmp/b" } }), ["library a", "library /tmp/b"]);
  for (const rule of ["host all all all trust", "host all all all pam # md5", "local all all trust md5"])
    assert.deepEqual(permissionsFor({ hba: [rule] }), [`hba ${rule}`]);
  assert.deepEqual(
    permissionsFor({
      preload: ["pg_cron"],
      settings: { "plperl.on_init": "word" },
      databases: [{ name: "shop", owner: "app", extensions: ["plpython3u"] }],
      roles: [{ name: "app", login: true, memberOf: ["postgres"] }],
    }),
    ["library pg_cron", "setting plperl.on_init = word", "extension plpython3u", "grant postgres to app"],
  );
});

test("a host allows settings that it already runs, that its allow list names, or that it retains for a rollback", async () => {
  using home = folder();
  const host = { region: "west", file: join(home.path, "holdfast.yaml"), stateDir: home.path };
  const allows = async (next = first, running = plain, region = "west") =>
    (await new AllowList({ ...host, region }).refusals(next, running)).length === 0;
  assert.ok(await allows(), "without a list");
  writeFileSync(allowListIn(home.path), "");
  assert.deepEqual(
    [await allows(), await allows(first, first), await allows(second, first)],
    [false, true, false],
  );
  assert.ok(await allows(first, plain, "north"), "without a member");

  new AllowList(host).retain(first);
  assert.ok(await allows());
  new AllowList(host).retain(null);
  assert.ok(!(await allows()));

  writeFileSync(host.file, textWith("first"));
  for (const line of ["setting archive_command = first", `topology ${host.file}`]) {
    writeFileSync(allowListIn(home.path), `# comment\n${line}\n`);
    assert.deepEqual([await allows(first), await allows(second)], [true, false]);
  }
});

test("a host gets no sandbox that would break its archive_command", () => {
  using home = folder();
  const host = { configDir: home.path, stateDir: home.path };
  const obstacles = (command: string) =>
    writeSandboxPolicy(topologyOf(textWith(command)), "west", host).length;
  assert.deepEqual([obstacles(`cp %p ${home.path}/wal`), existsSync(sandboxFileIn(home.path))], [1, false]);
  using outside = folder();
  writeFileSync(`${outside.path}/push`, `#!/bin/sh\n# ${home.path}/comment\n. ${home.path}/secrets/s3\n`);
  symlinkSync(home.path, `${outside.path}/link`);
  assert.deepEqual([`${outside.path}/push %p`, `cp %p ${outside.path}/link/wal`].map(obstacles), [1, 1]);
  assert.deepEqual([obstacles("cp %p /srv/wal"), existsSync(sandboxFileIn(home.path))], [0, true]);
});

test("a writable path that an operator adds resolves a sandbox conflict, and is kept when hardening is undone and applied again", () => {
  using home = folder();
  const [file, wal] = [sandboxFileIn(home.path), `${home.path}/wal`];
  const harden = () => {
    writeAllowList(home.path);
    const host = { configDir: home.path, stateDir: home.path };
    return writeSandboxPolicy(topologyOf(textWith(`cp %p ${wal}/%f`)), "west", host).length;
  };
  assert.equal(harden(), 1);
  writeFileSync(
    inactivePathOf(file),
    JSON.stringify({ ...readSandboxPolicy(inactivePathOf(file)), writable: [wal] }),
  );
  writeFileSync(allowListIn(home.path), "library pg_cron");
  assert.equal(harden(), 0);
  deactivatePolicies(home.path);
  assert.deepEqual([existsSync(file), harden(), readSandboxPolicy(file)?.writable], [false, 0, [wal]]);
  assert.equal(readFileSync(allowListIn(home.path), "utf8"), "library pg_cron");
});

test("a setting conflicts with the sandbox if it reads a hidden path, or writes where no file can be created", () => {
  const policy = { hidden: ["/srv/shop"], readOnly: ["/etc", "/root/.cache"], writable: ["/srv/shop/wal"] };
  for (const [name, value, count] of [
    ["archive_command", "envdir /etc/wal-g /usr/bin/wal-g wal-push %p 2>/dev/null", 0],
    ["archive_command", "test ! -f /srv/shop/wal/%f && cp /srv/shop/pg/%p /srv/shop/wal/%f", 0],
    ["archive_command", "rsync %p backup:/srv/shop/%f >> /root/logs/a.log", 0],
    ["archive_command", "aws s3 cp /srv/shop/$MEMBER/%p s3://bucket/%f", 0],
    ["archive_command", "cp %p /srv/shopping/%f", 0],
    ["archive_command", "cp %p ../archive/%f", 1],
    ["archive_command", "PREFIX=file:///srv/shop/archive push %p", 1],
    ["archive_command", "push %p >> ~root/output", 1],
    ["archive_command", "push %p --log=/root/.push/a.log", 1],
    ["log_directory", "log", 0],
    ["log_directory", "/root/logs", 0],
    ["log_directory", "/srv/shop/log", 1],
    ["log_directory", "/srv/shop/pg.holdfast", 1],
    ["ssl_key_file", "/srv/shop/pg.holdfast/tls.pem", 0],
    ["ssl_key_file", "/srv/shop/server.key", 1],
  ] as const)
    assert.equal(predictSandboxConflicts(policy, "/srv/shop/pg", { [name]: value }).length, count, value);
});
