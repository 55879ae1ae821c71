/** An old primary with German messages is replicated like any other. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { inspectRemotePrimary } from "../../../../../src/adapters/postgres/adopt/inspect-remote.ts";
import { killTree } from "../../../../../src/adapters/postgres/server/process/process-tree.ts";
import { slotOf } from "../../../../../src/adapters/postgres/server/settings/slot-settings.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { makeHandoverLab } from "../../../../adapters/postgres/adopt/handover-lab.ts";
import { makeOldPrimary, untilCopied } from "../../../../adapters/postgres/adopt/old-primary.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { translated } from "../../../../adapters/postgres/translated.ts";
import { within } from "../../../../contract/database.ts";

const [installation] = await installations();
const binDir = (installation as { binDir: string }).binDir;
/** `pg_ctl` passes this to the old primary. Holdfast's members get their own environment. */
process.env.LANGUAGE = "de";
const conf = `lc_messages = '${translated.lc_messages}'\nwal_keep_size = 0\n`;

test("a standby is reseeded if the primary has removed WAL that it needs (COPY-2)", {
  timeout: 120_000,
}, async (t) => {
  const { old, lab, replicate } = await makeHandoverLab(t, conf, binDir);
  const copy = await replicate();
  const { incarnation } = await copy.inspect(500);

  await killTree(lab.treePlace("pg-a"), within(5000));
  const admin = await old.admin();
  // The WAL sender may not have noticed the disconnection yet.
  const isFree = async () =>
    (await admin.query("select from pg_replication_slots where active")).rows.length === 0 || undefined;
  await until(isFree, 50, within(60_000));
  await admin.query("select pg_drop_replication_slot($1)", [slotOf("pg-a")]);
  for (let segments = 0; segments < 3; segments++) {
    await admin.query("insert into kept (note) values ('after')");
    await admin.query("select pg_switch_wal()");
    await admin.query("checkpoint");
  }
  await admin.end();
  const isReplaced = async () => (await copy.inspect(500)).incarnation !== incarnation || undefined;
  await until(isReplaced, 50, within(60_000));
  await untilCopied(copy);
});

test("the missing pg_hba.conf rule is reported with this host's address", {
  timeout: 60_000,
}, async () => {
  const { old, from } = await makeOldPrimary(conf, binDir);
  await using _old = old;
  const rules = join(old.dataDir, "pg_hba.conf");
  writeFileSync(rules, readFileSync(rules, "utf8").replaceAll(/^host +replication.*\n/gm, ""));
  await old.run("select pg_reload_conf()");
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const { survey } = await inspectRemotePrimary({ member: lab.member("pg-a"), from });
  assert.deepEqual(
    survey.obstacles.map(({ what }) => what),
    [`its pg_hba.conf does not let ${from.user} replicate from 127.0.0.1`],
  );
});
