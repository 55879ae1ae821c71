/** The secrets files of `holdfast install`, its checks of the input, and its requests to other hosts over real sockets. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { before, test } from "node:test";
import { SecretsDirectory } from "../../../src/adapters/adapters.ts";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { type Guest, identityTls, issuedAtOf } from "../../../src/agent/process/join/host-identity.ts";
import { startJoinServer } from "../../../src/agent/process/join/join-server.ts";
import { writeSecretsBundle } from "../../../src/agent/process/secrets-bundle.ts";
import { volumesFile } from "../../../src/agent/volumes.ts";
import { createSecrets } from "../../../src/cli/setup/first-secrets.ts";
import { invite } from "../../../src/cli/setup/invite.ts";
import { callInviter } from "../../../src/cli/setup/inviter.ts";
import { findPostgres } from "../../../src/cli/setup/programs.ts";
import { readToken } from "../../../src/cli/setup/token.ts";
import { requireValid } from "../../../src/cli/topology/topology-file.ts";
import { hasFileChanged, recordFile } from "../../../src/cli/unattended/changed-file.ts";
import { readiness } from "../../../src/cli/unattended/converge.ts";
import { generateSecrets } from "../../../src/cli/unattended/generate.ts";
import { readInput } from "../../../src/cli/unattended/input.ts";
import { remainsOf } from "../../../src/cli/unattended/leaked-file.ts";
import { askPeer, reportToPeers } from "../../../src/cli/unattended/peers.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { databaseKeyFiles, identityFile } from "../../../src/host/witness-secrets.ts";
import { holdfast } from "../../cli/run.ts";
import { eventually } from "../../eventually.ts";
import { timedRuntime } from "../../runtime/runtimes.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const home = temporaryDirectory();
const file = join(home, "holdfast.yaml");
const [configDir, stateDir] = [join(home, "etc"), join(home, "state")];
const text = readFileSync(new URL("../../../examples/layouts/synchronous.yaml", import.meta.url), "utf8")
  .replace(/10\.(\d)\.0\.5/g, "127.0.38.$1")
  .replaceAll("/var/lib/holdfast", stateDir);
const inputOf = (host: string, from = "ours") =>
  readInput(file, { configDir, stateDir, secrets: join(home, from, `${host}.pem`), wait: 0 });
const startedAt = Date.now();

before(async () => {
  writeFileSync(file, text);
  for (const name of ["ours", "other"]) await generateSecrets(file, join(home, name));
});

test("a second generation keeps the identities, and gives the operator's files only to database hosts", async () => {
  const first = inputOf("west").secrets;
  writeFileSync(join(home, "ours/initial/archive.key"), "key");
  writeFileSync(join(home, "ours/initial/.DS_Store"), "\0\0\0\x01Bud1");
  await generateSecrets(file, join(home, "ours"));
  assert.deepEqual(inputOf("west").secrets, {
    ...first,
    initial: { ...first.initial, "archive.key": "key" },
  });
  assert.deepEqual(inputOf("north").secrets.initial, {});
  const second = inputOf("west").secrets;
  writeFileSync(join(home, "ours/initial/archive.key"), "$ANSIBLE_VAULT;1.1;AES256\n6162");
  await assert.rejects(generateSecrets(file, join(home, "ours")), { exitCode: 3 });
  for (const name of ["initial", ".gitignore"]) rmSync(join(home, "ours", name), { recursive: true });
  await generateSecrets(file, join(home, "ours"));
  assert.deepEqual([inputOf("west").secrets, existsSync(join(home, "ours/.gitignore"))], [second, true]);
  rmSync(join(home, "other/installation.key"));
  await assert.rejects(generateSecrets(file, join(home, "other")), { exitCode: 5 });
});

test("a damaged file, a host that is not listed, and silent hosts each stop the command without a change", async () => {
  writeFileSync(join(home, "cut.pem"), readFileSync(join(home, "ours/west.pem")).subarray(0, -50));
  writeFileSync(join(home, "renamed.yaml"), text.replaceAll("north", "south"));
  for (const [topology, secrets, ...expected] of [
    [file, "cut.pem", 3, "failed", undefined],
    ["renamed.yaml", "ours/north.pem", 5, "refused", "unlisted"],
    [file, "ours/west.pem", 9, "waiting", "silent-hosts"],
  ] as const) {
    const place = ["--config-dir", configDir, "--state-dir", stateDir];
    const run = await holdfast(
      ["install", topology, "--secrets", secrets, ...place, "--wait", "1ms", "--json"],
      { cwd: home },
    );
    const { outcome, code, changed } = JSON.parse(run.stdout);
    assert.deepEqual([run.code, outcome, code], expected, run.stderr);
    assert.deepEqual([changed, existsSync(configDir), existsSync(stateDir)], [false, false, false]);
  }
});

test("the command waits for a volume that is not mounted, and continues once its files are there", async () => {
  const [own, point] = [join(home, "with-volume"), join(home, "volume")];
  for (const directory of [own, point]) mkdirSync(directory);
  const journal = join(point, "journal.jsonl");
  writeFileSync(volumesFile(own), JSON.stringify({ [journal]: { point, inode: 0 } }));
  const install = async (wait: string) => {
    const place = ["--config-dir", own, "--state-dir", stateDir, "--secrets", "ours/west.pem"];
    const run = await holdfast(["install", file, ...place, "--wait", wait, "--json"], { cwd: home });
    const { code, changed, message } = JSON.parse(run.stdout);
    return [run.code, code, changed, message.includes(point)];
  };
  assert.deepEqual(await install("1ms"), [9, "volume", false, true]);
  const waiting = install("4s");
  setTimeout(() => writeFileSync(journal, ""), 2000);
  assert.deepEqual(await waiting, [9, "silent-hosts", false, false]);
});

test("a host that has joined is refused, instead of waiting, once the data needs a PostgreSQL that it lacks", async () => {
  const input = inputOf("east");
  const members = [{ name: "pg-east", region: "east", role: "standby", streaming: false }];
  const view = {
    regions: ["west", "east", "north"].map((name) => ({ name, agentAlive: true })),
    dataStores: [{ name: "shop-db", primary: { member: "pg-west" }, members }],
  } as unknown as StatusView;
  const withData = (major: number) =>
    readiness(input, input.topology, { ...view, requirements: { "shop-db": { major, extensions: [] } } });
  const installed = Number(/\d+/.exec(JSON.stringify(await findPostgres())));
  assert.deepEqual(await withData(installed), { code: "not-ready", because: "pg-east does not stream yet" });
  await assert.rejects(withData(19), { exitCode: 5, message: /version 19/ });
});

test("an agent gives a host the secrets of its role only for an identity of this installation, and still serves invitations", async (t) => {
  const { topology, secrets } = inputOf("west");
  const own = join(home, "west");
  const secretsDir = join(own, "secrets");
  await createSecrets(secretsDir, topology, true);
  writeFileSync(join(secretsDir, identityFile), secrets.identity);
  const guests: Guest[] = [];
  const [stop, log] = [new AbortController(), () => undefined];
  t.after(() => stop.abort());
  startJoinServer(timedRuntime({ clock: systemClock, log }, stop.signal), {
    topology,
    clusterVersion: () => "0.9.0",
    topologyText: "running",
    region: "west",
    stateDir: own,
    secretsDir,
    log,
    admit(guest) {
      guests.push(guest);
      return { kind: "admits", wasMember: false };
    },
  });
  const east = inputOf("east");
  await eventually(
    "west listens",
    60_000,
    async () => (await askPeer(east, "west", "look")).kind === "admits",
  );
  const { name, issuedAt } = guests[0] as Guest;
  assert.deepEqual([name, startedAt - 1000 <= issuedAt, issuedAt <= Date.now()], ["east", true, true]);

  const keysOf = async (host: string) => {
    const welcome = await askPeer(inputOf(host), "west", "take");
    assert.equal(welcome.installation?.topology, "running");
    return ["token", identityFile, ...databaseKeyFiles].filter((key) => welcome.secrets?.[key]);
  };
  assert.deepEqual(await keysOf("east"), ["token", "trust/authority.key", "etcd-ca.key", "passwords.key"]);
  assert.deepEqual(await keysOf("north"), ["token"]);

  const other = inputOf("east", "other");
  assert.equal((await askPeer(other, "west", "take")).kind, "foreign");
  // The agent must refuse it too, if the client trusts the agent.
  const identity = other.secrets.identity.replace(
    identityTls(other.secrets.identity).ca,
    identityTls(secrets.identity).ca,
  );
  const admitted = guests.length;
  const refused = await askPeer({ ...other, secrets: { ...other.secrets, identity } }, "west", "take");
  assert.deepEqual([refused.secrets, refused.installation, guests.length], [undefined, undefined, admitted]);

  const { command } = await invite(topology, "east", "west", { configDir: own, stateDir: own });
  const token = readToken(command.split(" ")[2] ?? "") ?? assert.fail(command);
  assert.equal((await callInviter(token, { guest: "an-invited-host", step: "look" })).kind, "seen");
});

test("neither a witness nor a host with another host's file can admit", async (t) => {
  const [north, east] = [inputOf("north"), inputOf("east")];
  for (const input of [north, { ...east, secrets: { ...east.secrets, identity: north.secrets.identity } }]) {
    const server = await reportToPeers(input, () => ({ kind: "admits", wasMember: true }));
    t.after(() => void (typeof server === "string" || server.close()));
  }
  assert.equal((await askPeer(inputOf("west"), "north", "look")).kind, "exists");
  assert.equal((await askPeer(inputOf("west"), "east", "look")).kind, "silent");
});

test("a host waits for an address that it does not have yet, but not if it has that of another host", async () => {
  const west = inputOf("west");
  const report = (edited: string) =>
    reportToPeers({ ...west, topology: requireValid(edited, file) }, () => ({ kind: "silent", because: "" }));
  assert.equal(typeof (await report(text.replaceAll("127.0.38.", "203.0.113."))), "string");
  const onEast = text.replaceAll("127.0.38.1", "203.0.113.1").replaceAll("127.0.38.3", "203.0.113.3");
  await assert.rejects(report(onEast), { reason: "wrong-host" });
});

test("a leaked key counts as valid if only its line ends differ from the host's", () => {
  const { secrets } = inputOf("west");
  const onHost = join(home, "line-ends");
  const remains = (current: string) => {
    writeSecretsBundle(onHost, { ...secrets.initial, "s3.env": current });
    const leaked = { ...secrets, initial: { "s3.env": "ID=1\r\nKEY=2" } };
    return remainsOf(leaked, onHost).some((line) => line.startsWith("s3.env"));
  };
  assert.deepEqual(["ID=1\nKEY=2\n", "ID=1\nKEY=3\n"].map(remains), [true, false]);
});

test("files that have passed through Windows or a vault are read alike, and stay", async () => {
  const directory = join(home, "windows");
  await generateSecrets(file, directory);
  const before = inputOf("west", "windows").secrets;
  const names = ["installation.key", "west.pem"].map((name) => join(directory, name));
  for (const path of names)
    writeFileSync(path, `\ufeff\r\n${readFileSync(path, "utf8").trim().replaceAll("\n", "\r\n")}`);
  const saved = readFileSync(names[1]!, "utf8");
  await generateSecrets(file, directory);
  assert.deepEqual([inputOf("west", "windows").secrets, readFileSync(names[1]!, "utf8")], [before, saved]);
});

test("INSTALL-4: an installation that is founded again refuses a file that was replaced, and admits its successor", async () => {
  const directory = join(home, "leaked");
  await generateSecrets(file, directory);
  const issuedAt = () =>
    issuedAtOf(new X509Certificate(identityTls(inputOf("north", "leaked").secrets.identity).cert));
  const leakedAt = issuedAt();
  // A certificate's dates have whole seconds.
  await eventually("the next second", 5000, () => leakedAt + 1000 <= Date.now());
  rmSync(join(directory, "north.pem"));
  await generateSecrets(file, directory);
  const { topology, secrets } = inputOf("west", "leaked");
  const founded = join(home, "founded");
  writeSecretsBundle(founded, secrets.initial);
  await createSecrets(founded, topology, true);
  const stored = new SecretsDirectory(founded);
  const revokedAt = stored.revokedAt("north") ?? 0;
  assert.deepEqual(
    [leakedAt <= revokedAt, issuedAt() <= revokedAt, stored.revokedAt("east")],
    [true, false, undefined],
  );

  const leaked = ["--file", join(directory, "east.pem"), "--here", "--secrets-dir", founded];
  const here = await holdfast(["security", "tls", "revoke", ...leaked]);
  assert.deepEqual([here.code, here.stdout.includes('rotate replicator"')], [0, true], here.stderr);

  const passwords = JSON.parse(secrets.initial["postgres.json"]!);
  const rotated = (name: string) =>
    remainsOf(secrets, founded).some((line) => line.includes(`rotate ${name}"`));
  assert.deepEqual(["app", "holdfast", "replicator"].map(rotated), [true, true, true]);
  writeFileSync(join(founded, "postgres.json"), JSON.stringify({ ...passwords, admin: "new" }));
  assert.deepEqual(["app", "holdfast", "replicator"].map(rotated), [true, false, true]);
});

test("INSTALL-5: a file counts as changed until this host has used it, and a revert counts again", () => {
  const own = join(home, "converged");
  mkdirSync(own);
  const first = { ...inputOf("west"), given: { ...inputOf("west").given, configDir: own } };
  const edited = text.replace(/^ {2}# settings: .*/m, "  settings: { work_mem: 8MB }");
  const second = { ...first, topology: requireValid(edited, file) };
  assert.equal(hasFileChanged(first), true);
  recordFile(first);
  assert.deepEqual([first, second].map(hasFileChanged), [false, true]);
  recordFile(second);
  assert.deepEqual([first, second].map(hasFileChanged), [true, false]);
});

test("a dry run on a new host reports a change, and makes none", async () => {
  const place = [
    "--config-dir",
    configDir,
    "--state-dir",
    stateDir,
    "--secrets",
    join(home, "ours/west.pem"),
  ];
  const run = await holdfast(["install", file, ...place, "--dry-run", "--detailed-exit-code"]);
  assert.deepEqual([run.code, run.stderr, existsSync(configDir)], [10, "", false]);
});
