/** What a witness gets of the secrets: when it joins, and after each change. */
import assert from "node:assert/strict";
import { cpSync, existsSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import {
  createAdminKey,
  makeTrust,
  readOwnPasswords,
  readReplicatorPassword,
  SecretsDirectory,
  trustDirectoryOf,
} from "../../../../src/adapters/adapters.ts";
import { restrictedPurpose } from "../../../../src/adapters/system/restricted-change.ts";
import { unseal } from "../../../../src/adapters/system/sealed-files.ts";
import { applyAllowList } from "../../../../src/agent/process/keys/upkeep.ts";
import {
  readSecretsBundle,
  readSecretsBundleFor,
  writeSecretsBundle,
} from "../../../../src/agent/process/secrets-bundle.ts";
import { compileTopology } from "../../../../src/core/config/spec.ts";
import { starterText } from "../../../../src/core/config/starter.ts";
import type { SecretName, SecretsRecord } from "../../../../src/core/model/secrets.ts";
import { changeSecrets } from "../../../../src/features/secrets/decisions.ts";
import { digest } from "../../../../src/host/digest.ts";
import { makeToken } from "../../../../src/host/token.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const root = temporaryDirectory();

const userSecrets = { "roles.json": '{"clerk": "password of clerk"}', "archive.key": "key of the archive" };

function topologyWith(keyFile: string) {
  const regions = ["west", "east", "north"].map((name, at) => ({
    name,
    host: `10.0.0.${at + 1}`,
    votesOnly: at === 2,
  }));
  const text = starterText({
    name: "shop",
    mode: "auto",
    regions,
    servicePort: null,
    etcd: [],
    stateDir: "/srv",
  }).replace(
    "  members:",
    `  archive: { keyFile: ${keyFile}, places: [{ name: nas, to: { folder: { region: west, path: /nas } } }] }\n  members:`,
  );
  const compiled = compileTopology({ text, file: "holdfast.yaml", baseDir: "/etc/holdfast" }, digest);
  assert.ok(compiled.kind === "valid", JSON.stringify(compiled));
  return compiled.topology;
}

/** As `init` and `join` of 0.4.0 set them up. */
function installation(name: string, hasKey = true) {
  const west = new SecretsDirectory(join(root, name, "west"));
  writeSecretsBundle(west.directory, { ...userSecrets, ...(hasKey && { "passwords.key": makeToken() }) });
  const topology = topologyWith(join(west.directory, "archive.key"));
  const joined = (region: string) => {
    writeSecretsBundle(join(root, name, region), readSecretsBundleFor(topology, region, west.directory));
    return new SecretsDirectory(join(root, name, region));
  };
  return { west, east: joined("east"), north: joined("north") };
}

async function rotate(
  from: SecretsDirectory,
  name: SecretName,
  ...takers: SecretsDirectory[]
): Promise<SecretsRecord> {
  const number = from.number + 1;
  const change = await from.prepareChange(
    (contents, make, at) => changeSecrets(contents, { act: "rotate", name }, make, number, at),
    { number, did: `rotate ${name}`, by: "ann" },
    "shop",
  );
  assert.ok(change.kind === "changed");
  for (const folder of [from, ...takers]) await folder.apply(change.record);
  return change.record;
}

/** The secrets of `full` that `witness` finds in its directory, or can decrypt from `record`. */
function leaked(
  witness: SecretsDirectory,
  full: SecretsDirectory,
  record?: SecretsRecord,
): readonly string[] {
  const opened = record && unseal(record.sealed, witness.signingKey.derive("secrets"), record.number);
  assert.notEqual(opened, null);
  const seen = JSON.stringify([readSecretsBundle(witness.directory), opened]);
  const key = readFileSync(join(full.directory, "passwords.key"), "utf8");
  const secrets = { ...full.postgres, key, clerk: "password of clerk", archive: "key of the archive" };
  return Object.entries(secrets).flatMap(([name, value]) => (seen.includes(value) ? [name] : []));
}

test("a witness joins with the replicator's password only, and a region with a member gets everything", () => {
  const { west, east, north } = installation("join");
  assert.deepEqual(leaked(north, west), ["replicator"]);
  assert.deepEqual(readSecretsBundle(east.directory), readSecretsBundle(west.directory));
  assert.equal(readReplicatorPassword(north.directory), west.postgres.replicator);
  assert.throws(() => readOwnPasswords(north.directory).admin, { code: "HOLDFAST_SECRET_INVALID" });
});

test("no rotation gives a witness any password other than the replicator's", async () => {
  const { west, east, north } = installation("rotations");
  for (const name of [
    "app",
    "holdfast",
    "replicator",
    "role:clerk",
    "token",
    "token",
    "signing-key",
    "signing-key",
  ] as const) {
    const record = await rotate(west, name, east, north);
    assert.deepEqual(leaked(north, west, record), ["replicator"], name);
    assert.deepEqual(readSecretsBundle(east.directory), readSecretsBundle(west.directory), name);
    assert.deepEqual([north.token, north.keyId, north.number], [west.token, west.keyId, west.number]);
  }
});

test("a witness can rotate the token but not the admin password, and its change also delivers a password rotation that a region missed", async () => {
  const { west, east, north } = installation("away");
  const first = west.postgres;
  await rotate(north, "token", west, east);
  assert.deepEqual(west.postgres, first);
  await assert.rejects(rotate(north, "holdfast"), { code: "HOLDFAST_SECRET_INVALID" });
  await rotate(west, "holdfast", north);
  await rotate(north, "token", west, east);
  assert.notEqual(west.postgres.admin, first.admin);
  assert.deepEqual([east.postgres, east.token], [west.postgres, north.token]);
});

test("a witness that was the first host keeps the passwords, which no other host may have yet", async () => {
  const { west: first } = installation("first");
  const before = first.postgres;
  first.isWitness = () => true;
  await rotate(first, "token");
  assert.deepEqual(first.postgres, before);
});

test("a witness's change does not undo passwords that were edited by hand", async () => {
  const { west, north } = installation("edited");
  await rotate(west, "holdfast", north);
  writeFileSync(join(west.directory, "postgres.json"), JSON.stringify({ ...west.postgres, app: "by hand" }));
  await rotate(north, "token", west);
  assert.equal(west.postgres.app, "by hand");
});

test("an older installation shares all passwords until passwords.key exists, and a database host without that key refuses a rotation and keeps its secrets", async () => {
  const { west, east, north } = installation("earlier", false);
  north.isWitness = () => true;
  await rotate(west, "holdfast", east, north);
  assert.deepEqual(north.postgres, west.postgres);
  writeFileSync(join(west.directory, "passwords.key"), makeToken());
  const before = readSecretsBundle(east.directory);
  const record = await rotate(west, "holdfast", north);
  assert.deepEqual(leaked(north, west, record), ["replicator"]);
  await assert.rejects(east.apply(record), { code: "HOLDFAST_SECRET_INVALID" });
  assert.deepEqual(readSecretsBundle(east.directory), before);
  cpSync(join(west.directory, "passwords.key"), join(east.directory, "passwords.key"));
  await east.apply(record);
  assert.deepEqual(east.postgres, west.postgres);
});

async function restrictedInstallation(name: string) {
  const directory = join(root, name, "west");
  writeSecretsBundle(directory, {
    ...userSecrets,
    "etcd-ca.key": "key of etcd",
    "unknown.key": "not listed",
  });
  createAdminKey(directory);
  await makeTrust(trustDirectoryOf(directory), "shop");
  return { ...installation(name, false), topology: topologyWith(join(directory, "archive.key")) };
}

test("in a restricted installation, witnesses and edges get only their allow list, also during rotations", async () => {
  const { west, east, north, topology } = await restrictedInstallation("restricted");
  const bundleOf = (host: string) => readSecretsBundleFor(topology, host, west.directory);
  const ofEdge = ["acme.key", "holdfast.pub", "renewal.key", "token", "trust/authority.pem"];
  const ofWitness = [...ofEdge, "admin.pub", "etcd-managed", "holdfast.key", "postgres.json"];
  assert.deepEqual(Object.keys(bundleOf("region-without-agent")).sort(), ofEdge);
  assert.deepEqual(Object.keys(bundleOf("north")).sort(), ofWitness.sort());
  const seen: unknown[] = [];
  for (const name of ["authority", "authority", "holdfast", "signing-key", "signing-key"] as const) {
    const record = await rotate(west, name, east, north);
    const opened = unseal(record.sealed, north.signingKey.derive(restrictedPurpose), record.number);
    assert.ok(opened && !JSON.stringify(opened).includes(west.postgres.replicator));
    seen.push(opened, bundleOf("north"), readSecretsBundle(north.directory));
    assert.deepEqual(readSecretsBundle(east.directory), readSecretsBundle(west.directory));
    assert.deepEqual([north.keyId, north.staged], [west.keyId, west.staged]);
  }
  const [, , caKey = ""] = readFileSync(join(west.directory, "trust/authority.key"), "utf8").split("\n");
  for (const secret of [caKey, west.postgres.admin, "password of clerk"])
    assert.ok(!JSON.stringify(seen).includes(secret));
});

test("a restricted installation rejects a rotation that was made with a witness's secrets", async () => {
  const { west, north } = await restrictedInstallation("unsigned");
  await assert.rejects(rotate(north, "token"), { code: "HOLDFAST_REQUEST_NO_KEY" });
  rmSync(join(north.directory, "admin.pub"));
  await north.reload();
  await assert.rejects(rotate(north, "token", west), { code: "HOLDFAST_SECRET_INVALID" });
  createAdminKey(north.directory);
  await north.reload();
  await assert.rejects(rotate(north, "token", west), { code: "HOLDFAST_SECRET_INVALID" });
  assert.deepEqual([north.number, west.number], [2, 0]);
});

test("a witness deletes an archive key only if a database host has the same one", () => {
  const { directory } = installation("deletion").north;
  const keyFile = join(directory, "archive.key");
  writeFileSync(keyFile, "own key");
  for (const [theirs, isKept] of [
    ["another key", true],
    ["own key", false],
  ] as const) {
    applyAllowList(topologyWith(keyFile), "north", directory, {
      number: 0,
      files: {},
      withheld: { "archive.key": digest(theirs) },
    });
    assert.equal(existsSync(keyFile), isKept);
  }
});

test("an edge pod keeps the CA's key only while its installation has no renewal keys", () => {
  for (const [hasKey, expected] of [
    [true, "renewal.key"],
    [false, "trust/authority.key"],
  ] as const) {
    const { directory } = installation(`edge-${hasKey}`, hasKey).west;
    writeSecretsBundle(directory, { "trust/authority.key": "key of the CA" });
    const bundle = readSecretsBundleFor(topologyWith("/archive.key"), "region-without-agent", directory);
    assert.deepEqual(
      ["renewal.key", "trust/authority.key"].filter((name) => name in bundle),
      [expected],
    );
  }
});

test("a witness reports that it holds the CA's key until the key is deleted, and an unreadable certificate does not block the deletion", async () => {
  const { north } = await restrictedInstallation("unreadable");
  north.isWitness = () => true;
  const keys = { "trust/authority.key": "key of the CA" };
  writeSecretsBundle(north.directory, keys);
  // Even root cannot read this.
  const certificate = join(north.directory, "trust/operator-north.pem");
  symlinkSync(root, certificate);
  assert.ok(north.hasSurplusKeys);
  applyAllowList(topologyWith("/archive.key"), "north", north.directory, {
    number: 0,
    files: {},
    withheld: keys,
  });
  assert.deepEqual([north.hasSurplusKeys, existsSync(certificate)], [false, false]);
});
