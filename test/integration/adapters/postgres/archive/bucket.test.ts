/** An encrypted archive in a real bucket with Object Lock: outages, the cost of verification, and a restore after everything was deleted. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { generateX25519Identity, identityToRecipient } from "age-encryption";
import { longJobOutagePolicy, openDestination } from "../../../../../src/adapters/objects/open.ts";
import { planRestore } from "../../../../../src/adapters/postgres/archive/plan-restore.ts";
import { verifyArchive } from "../../../../../src/adapters/postgres/archive/verify.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { startS3, whyNoS3 } from "../../../../adapters/objects/s3-server.ts";
import { backUp, fill, restoredRows, shipAll } from "../../../../adapters/postgres/archive/archived.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";

const [{ binDir } = { binDir: "" }] = await installations();

test("an encrypted archive in a bucket with Object Lock", {
  skip: whyNoS3 || false,
  timeout: 600_000,
}, async (t) => {
  const { signal } = t;
  await using s3 = await startS3();
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [a] = (await lab.cluster(0)) as [Database];
  const locked = await s3.lockedBucket();
  const [secretFile, publicFile] = [join(lab.root, "secret.key"), join(lab.root, "public.key")];
  const secret = await generateX25519Identity();
  writeFileSync(secretFile, secret);
  writeFileSync(publicFile, await identityToRecipient(secret));
  const open = (keyFile: string, options?: Parameters<typeof openDestination>[3]) =>
    openDestination({ name: "far", to: locked.place }, "orders-db", keyFile, options);
  const [member, operator] = [open(publicFile), open(secretFile)];
  const verify = (place = operator, objects?: number) =>
    verifyArchive(place, () => undefined, signal, 0, objects ? { objects, random: () => 0 } : undefined);
  const begun = await shipAll(a, member, null, signal);

  await t.test("a base backup survives ten minutes of 503, with only the public key", async () => {
    let pausedMs = 0;
    const outage = { ...longJobOutagePolicy, pause: async (ms: number) => (pausedMs += ms) };
    s3.disturb((_, path) => (path.includes("base.tar.000001") && pausedMs < 600_000 ? 503 : "pass"));
    await backUp(lab, open(publicFile, { outage }), signal);
    assert.ok(600_000 <= pausedMs);
  });
  const rows = await fill(lab, "pg-a", 10);
  await shipAll(a, member, begun, signal);

  await t.test(
    "verification reports neither an unreachable bucket nor a missing decryption key as corruption",
    async () => {
      for (const folder of ["/base/", "/wal/"]) {
        s3.disturb((_, path) => (path.includes(folder) ? 503 : "pass"));
        await assert.rejects(verify(operator, 1), { code: "HOLDFAST_ARCHIVE_PLACE" });
      }
      s3.disturb(() => "pass");
      const { damages, keyless } = await verify(member, 1);
      assert.deepEqual([damages, keyless.length], [[], 2]);
    },
  );

  await t.test(
    "routine verification downloads only its sample, and still finds a missing piece",
    async () => {
      const manifest = (await operator.list("base/", signal)).at(-1)?.name ?? "";
      await operator.remove(manifest, signal);
      const downloads: string[] = [];
      s3.disturb((method, path) => {
        if (method === "GET" && path.includes("/base/")) downloads.push(path);
        return "pass";
      });
      const { damages, segments } = await verify(operator, 1);
      assert.deepEqual([downloads.length, segments], [1, 1]);
      assert.deepEqual(
        damages.map(({ file }) => manifest.startsWith(file)),
        [true],
      );
    },
  );

  await t.test("what was deleted or overwritten is restored from the locked versions", async () => {
    const all = await operator.list("", signal);
    for (const { name } of all) assert.equal(await operator.remove(name, signal), true);
    const record = all.find(({ name }) => name.startsWith("backups/"))?.name ?? "";
    assert.equal(await operator.put(record, Buffer.from("{}"), signal), "stored");
    await assert.rejects(planRestore(operator, null, signal), { code: "HOLDFAST_RESTORE_IMPOSSIBLE" });
    const versions = open(secretFile, { includeDeleted: true });
    assert.equal(await restoredRows(lab, versions, await planRestore(versions, null, signal), signal), rows);
  });
});
