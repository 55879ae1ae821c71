/** One secrets directory per region: changes propagate to the others, and only they can decrypt them. */
import assert from "node:assert/strict";
import { cpSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { SecretsDirectory } from "../../../src/adapters/adapters.ts";
import { readCa, readTrust, trustDirectoryOf } from "../../../src/adapters/system/trust-directory.ts";
import type { SecretsRecord } from "../../../src/core/model/secrets.ts";
import { changeSecrets } from "../../../src/features/secrets/decisions.ts";
import { certificatesIn } from "../../../src/host/trust/credentials.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const root = temporaryDirectory();

/** Two regions with copies of one secrets directory, as in the guide. */
function regions(name: string): readonly [SecretsDirectory, SecretsDirectory] {
  const [west, north] = ["west", "north"].map((region) => join(root, name, region)) as [string, string];
  const first = new SecretsDirectory(west);
  cpSync(west, north, { recursive: true });
  return [first, new SecretsDirectory(north)];
}

async function rotated(folder: SecretsDirectory, number: number): Promise<SecretsRecord> {
  const ask = { act: "rotate", name: "app" } as const;
  const reported = { number, did: "rotate app", by: "ann" };
  const change = await folder.prepareChange(
    (contents, make, at) => changeSecrets(contents, ask, make, number, at),
    reported,
    "orders",
  );
  assert.ok(change.kind === "changed");
  return change.record;
}

test("an applied change is in use and on disk in every region, and its record is encrypted", async () => {
  const [west, north] = regions("taken");
  const before = west.postgres;
  const record = await rotated(west, 1);
  assert.deepEqual(west.postgres, before, "only the record changes anything");
  await west.apply(record);
  await north.apply(record);
  assert.deepEqual(north.postgres, west.postgres);
  assert.equal(north.postgres.app, before.app);
  assert.deepEqual([north.login, north.number], ["app_b", 1]);
  assert.deepEqual(
    north.metadata().map(({ digest }) => digest),
    west.metadata().map(({ digest }) => digest),
  );
  assert.deepEqual(new SecretsDirectory(north.directory).postgres, west.postgres);
  assert.equal(statSync(join(north.directory, "rotation.json")).mode & 0o777, 0o600);
  const { app_b = "none" } = north.postgres;
  assert.equal(JSON.stringify(record).includes(app_b), false);
  assert.equal(Buffer.from(record.sealed, "base64").includes(app_b), false);
});

test("a region with a different signing key is told to copy the directory, and keeps its secrets", async () => {
  const [west] = regions("other-key");
  const stranger = new SecretsDirectory(join(root, "stranger"));
  const before = stranger.postgres;
  await assert.rejects(stranger.apply(await rotated(west, 1)), /holdfast\.key.*copy the whole directory/);
  assert.deepEqual(stranger.postgres, before);
});

test("an older change cannot be passed off as a newer one", async () => {
  const [west, north] = regions("replayed");
  const record = await rotated(west, 1);
  await north.apply(record);
  await assert.rejects(north.apply({ ...record, number: 9 }), { code: "HOLDFAST_SECRET_INVALID" });
});

test("manual edits take effect at the next reload, and unknown fields are preserved", async () => {
  const [west] = regions("by-hand");
  const path = join(west.directory, "postgres.json");
  writeFileSync(path, JSON.stringify({ ...west.postgres, app: "by hand", later: "kept" }));
  await west.reload();
  assert.equal(west.postgres.app, "by hand");
  writeFileSync(path, "{");
  await assert.rejects(west.reload(), { code: "HOLDFAST_SECRET_INVALID" });
  assert.equal(west.postgres.app, "by hand", "what cannot be read changes nothing");
  writeFileSync(path, JSON.stringify({ ...west.postgres, later: "kept" }));
  await west.reload();
  await west.apply(await rotated(west, 1));
  assert.equal(JSON.parse(readFileSync(path, "utf8")).later, "kept");
});

test("a region interrupted while applying a new signing key completes the change on the next attempt", async () => {
  const [west, north] = regions("interrupted");
  const step = async (number: number) => {
    const ask = { act: "rotate", name: "signing-key" } as const;
    const reported = { number, did: "rotate signing-key", by: "ann" };
    const change = await west.prepareChange(
      (now, make, at) => changeSecrets(now, ask, make, number, at),
      reported,
      "orders",
    );
    assert.ok(change.kind === "changed");
    await west.apply(change.record);
    return change.record;
  };
  await north.apply(await step(1));
  assert.equal(north.signingKey.keyId, west.signingKey.keyId);
  assert.deepEqual(Object.keys(JSON.parse(north.trust().trust).keys).length, 2);
  const last = await step(2);
  // Everything except the number is equal.
  cpSync(join(west.directory, "holdfast.key"), join(north.directory, "holdfast.key"));
  const again = new SecretsDirectory(north.directory);
  assert.equal(again.number, 1);
  await again.apply(last);
  assert.deepEqual([again.number, again.signingKey.keyId], [2, west.signingKey.keyId]);
  assert.deepEqual([...again.verifyingKeys].sort(), [...west.verifyingKeys].sort());
});

test("the CA propagates to other regions, and the next CA is trusted before it issues certificates", async () => {
  const [west, north] = regions("authority");
  const step = async (number: number) => {
    const ask = { act: "rotate", name: "authority" } as const;
    const reported = { number, did: "rotate authority", by: "ann" };
    const change = await west.prepareChange(
      (now, make, at) => changeSecrets(now, ask, make, number, at),
      reported,
      "orders",
    );
    assert.ok(change.kind === "changed");
    await west.apply(change.record);
    await north.apply(change.record);
    const issuer = readCa(trustDirectoryOf(north.directory));
    assert.deepEqual(issuer, readCa(trustDirectoryOf(west.directory)));
    return {
      issuer,
      believed: certificatesIn(readTrust(trustDirectoryOf(north.directory)).authorities ?? ""),
    };
  };
  const first = await step(1);
  assert.deepEqual(first.believed, [first.issuer?.certificate]);
  const staged = await step(2);
  assert.deepEqual([staged.issuer, staged.believed.length], [first.issuer, 2]);
  const used = await step(3);
  assert.deepEqual(used.believed, staged.believed.toReversed());
  assert.equal(used.issuer?.certificate, used.believed[0]);
});

test("all hosts share one ACME account, including those that create it themselves", async () => {
  const [west, north] = regions("acme");
  const account = ({ directory }: SecretsDirectory) => readFileSync(join(directory, "acme.key"), "utf8");
  const before = account(west);
  rmSync(join(north.directory, "acme.key"));
  assert.equal(account(new SecretsDirectory(north.directory)), before);
  writeFileSync(join(north.directory, "acme.key"), "of another time");
  await north.apply(await rotated(west, 1));
  assert.equal(account(north), before);
});
