/** What an archive does about its damage (DAMAGE-1 to DAMAGE-3, RETAIN-4). @own-process, because it skips the pauses for uploads. */
import assert from "node:assert/strict";
import { syncBuiltinESMExports } from "node:module";
import { mock, type TestContext, test } from "node:test";
import timers from "node:timers/promises";
import { readHistory } from "../../../../../src/adapters/postgres/archive/catalogue.ts";
import { firstCorrectMinors } from "../../../../../src/core/archive/incremental.ts";
import type { StatusView } from "../../../../../src/core/model/status.ts";
import { archiveConditions } from "../../../../../src/core/review/conditions/data.ts";
import { DamageModel } from "../../../../adapters/postgres/archive/damage-model.ts";
import { temporaryDirectory } from "../../../../temporary-directory.ts";
import { isThorough } from "../../../../thorough.ts";

mock.method(timers, "setTimeout", async () => undefined);
syncBuiltinESMExports();

async function start(t: TestContext, ...steps: Parameters<DamageModel["play"]>[0][]) {
  const model = await DamageModel.start(temporaryDirectory(t), 1);
  const play = async (...more: typeof steps) => {
    for (const step of more) await model.play(step);
  };
  await play(...steps);
  const names = (prefix: string) =>
    [...model.objects.objects.keys()].filter((name) => name.startsWith(prefix));
  const backups = async () => (await readHistory(model.place, t.signal)).backups;
  const pieceOf = async (index: number) =>
    names(`base/${(await backups()).at(index)?.name}/base.tar`)[0] ?? "";
  const severities = () =>
    archiveConditions({ archives: [model.status()] } as unknown as StatusView).map(
      ({ severity }) => severity,
    );
  return { model, play, names, backups, pieceOf, severities };
}

test("every time that the status calls restorable restores, unless its damage could not have been seen", {
  timeout: 600_000,
}, async (t) => {
  const seen = { restores: 0, fallbacks: 0, unseen: 0, incrementals: 0 };
  const first = Number(process.env.HOLDFAST_TEST_SEED ?? 1);
  for (let seed = first; seed < first + (isThorough ? 60 : 4); seed++) {
    const model = await DamageModel.start(temporaryDirectory(t), seed);
    for (let step = 0; step < 40; step++)
      await model.play().catch((cause) => {
        throw new Error(`seed ${seed}, ${model.played.join(" ")}: ${cause}`, { cause });
      });
    for (const name of Object.keys(seen) as (keyof typeof seen)[]) seen[name] += model.counts[name];
  }
  t.diagnostic(JSON.stringify(seen));
  assert.ok(50 < seen.restores - seen.unseen, JSON.stringify(seen));
});

test("a restore falls back from a damaged incremental backup, and the agents page and replace it", async (t) => {
  const { model, play, backups, pieceOf, severities } = await start(t, "backup", "write");
  const [full, incremental] = await backups();
  assert.equal(incremental?.base?.name, full?.name);
  model.damage(await pieceOf(-1), "flip");
  const { plan, rows } = await model.restore(null);
  assert.deepEqual([plan.backup.name, rows], [full?.name, [1, 2]]);
  assert.deepEqual((await model.restore(null)).plan.found, [], "the second restore does not try it");
  await play("add-key");
  assert.deepEqual(
    (await backups()).map(({ base }) => base !== undefined),
    [false, true, false],
  );
  assert.deepEqual([severities(), model.status().from], [["error"], full?.endedAt]);
  await play("pass-a-day");
  assert.deepEqual(severities(), ["notice"]);
});

test("a damaged base is left out of the status and is no base, until it is put back and verified", async (t) => {
  const { model, play, names, backups, pieceOf } = await start(t, "write");
  model.damage(await pieceOf(0), "flip");
  await play("verify");
  const [damaged, next] = await backups();
  assert.deepEqual([next?.base, model.status().from], [undefined, next?.endedAt]);
  await play("repair", "verify");
  assert.deepEqual(
    [names("damage/"), model.status().damage, model.status().from],
    [[], undefined, damaged?.endedAt],
  );
});

test("a backup that was put back restores, although the archive still calls it damaged", async (t) => {
  const { model, pieceOf } = await start(t, "write");
  const piece = await pieceOf(0);
  const original = model.objects.objects.get(piece);
  model.damage(piece, "delete");
  await assert.rejects(model.restore(null), { code: "HOLDFAST_ARCHIVE_DAMAGED" });
  model.objects.objects.set(piece, original as never);
  const { plan, rows } = await model.restore(null);
  assert.deepEqual([rows, plan.flaw !== undefined], [[1, 2], true]);
});

test("RETAIN-4: the last good backup outlives the retention period, and the damage expires with its backup", async (t) => {
  const { model, play, names, backups, pieceOf } = await start(t);
  model.version = "17.12";
  await play("backup", "write");
  const [good] = await backups();
  model.damage(await pieceOf(1), "cut");
  await play("pass-a-day", "verify", "pass-a-day");
  assert.equal((await backups())[0]?.name, good?.name);
  await play("pass-a-day", "pass-a-day", "pass-a-day");
  assert.deepEqual(
    [names(`base/${good?.name}`), names("damage/"), model.status().damage],
    [[], [], undefined],
  );
});

test("one damaged record of a backup hides no other backup", async (t) => {
  const { model, names, backups } = await start(t, "backup", "write");
  const [full] = await backups();
  const record = names("backups/").at(-1) ?? "";
  // It stays valid JSON.
  model.damage(record, "flip", (model.objects.objects.get(record)?.content.indexOf(',"end"') as number) - 1);
  assert.equal((await model.restore(null)).plan.backup.name, full?.name);
  assert.deepEqual(
    (await model.verify()).damages.map(({ file }) => file),
    [record],
  );
});

test("a changed bit in the header of one encrypted object is damage, and not a missing key", async (t) => {
  const { model, backups, pieceOf } = await start(t, "backup", "write");
  const piece = await pieceOf(-1);
  const stored = model.objects.objects.get(piece) as NonNullable<
    ReturnType<typeof model.objects.objects.get>
  >;
  // A letter of the wrapped key becomes another one.
  const content = Buffer.from(stored.content).fill(stored.content[90] === 65 ? 66 : 65, 90, 91);
  model.objects.objects.set(piece, { ...stored, content });
  assert.equal((await model.restore(null)).plan.backup.name, (await backups())[0]?.name);
  const { damages, keyless } = await model.verify();
  assert.deepEqual([damages.length, keyless], [1, []]);
});

test("DAMAGE-3: an incremental backup of a wrong version is used only if no other reaches the target, and with consent", async (t) => {
  const { model, names, backups } = await start(t, "write", "backup", "write");
  t.after(() => Object.assign(firstCorrectMinors, { 17: 13 }));
  Object.assign(firstCorrectMinors, { 17: 14 });
  const [full, suspect] = await backups();
  for (const accepts of [false, true])
    assert.equal((await model.restore(null, model.place, accepts)).plan.backup.name, full?.name);
  const { segments } = (await model.restore(null)).plan;
  for (const name of names("wal/").filter((one) => one.includes(segments[0]?.name ?? "")))
    model.damage(name, "delete");
  await assert.rejects(model.restore(null), {
    code: "HOLDFAST_RESTORE_IMPOSSIBLE",
    message: /--accept suspect-backup/,
  });
  const { plan, rows } = await model.restore(null, model.place, true);
  assert.deepEqual([plan.backup.name, rows], [suspect?.name, [1, 2, 3]]);
});
