/** Replication switches to TLS under synchronous writes, and then requires member certificates. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { takeBackup } from "../../../../../src/adapters/postgres/backup/take-backup.ts";
import {
  type CertificateAuthority,
  createCa,
  issueLeaf,
  revocationList,
} from "../../../../../src/adapters/system/certificate-authority.ts";
import { Credentials } from "../../../../../src/host/trust/credentials.ts";
import { LiveTrust } from "../../../../../src/host/trust/live-trust.ts";
import { revocationsText } from "../../../../../src/host/trust/revocations.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { installations, Lab, secrets } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";
import { eventually } from "../../../../eventually.ts";

async function credentialsOf(
  authority: CertificateAuthority,
  name: string,
  revoked = "",
): Promise<Credentials> {
  const identity = { topology: "lab", region: "here", role: "member", name } as const;
  const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] });
  return new Credentials({ leaf: key + certificate, authorities: authority.certificate, revoked });
}

test("a standby switches to TLS, another is seeded over TLS, and a revoked one reconnects with a new certificate", async () => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a", "pg-b", "pg-c"]);
  const authority = await createCa("lab");
  const [a, b, c] = [new LiveTrust(null), new LiveTrust(null), new LiveTrust(null)];
  const primary = await lab.open("pg-a", { trust: a });
  const standby = await lab.open("pg-b", { trust: b });
  ok(await primary.initialize({ epoch: 1 }, within(30_000)));
  ok(await primary.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  const follow = async (database: Database) => {
    const upstream = lab.upstream("pg-a", 1);
    ok(await database.rejoin({ upstream, onProgress: () => undefined }, within(60_000)));
  };
  await follow(standby);
  ok(await primary.setQuorum({ epoch: 1, acknowledgements: 1, standbys: ["pg-b"] }, within(5000)));

  const admin = await lab.admin("pg-a");
  const senders = async () => {
    const { rows } = await admin.query(
      `select split_part(application_name, '_', 1) as name, ssl, client_serial::text as serial
       from pg_stat_replication join pg_stat_ssl using (pid) where state = 'streaming' order by 1`,
    );
    return rows as { name: string; ssl: boolean; serial: string }[];
  };
  let isOver = false;
  const writing = (async () => {
    const writer = await lab.writer("pg-a");
    for (let n = 0; !isOver; n++) {
      await writer.write(`${n}`);
      await new Promise((done) => setTimeout(done, 10));
    }
    writer.close();
  })();
  assert.deepEqual(
    (await senders()).map(({ ssl }) => ssl),
    [false],
  );
  for (const [name, trust] of [
    ["pg-a", a],
    ["pg-b", b],
  ] as const)
    trust.replace(await credentialsOf(authority, name));
  // Each agent learns separately that every process uses TLS.
  for (const trust of [a, b]) {
    trust.isRequired = true;
    trust.replace(trust.credentials);
    await new Promise((done) => setTimeout(done, 1000));
  }
  await eventually("the standby streams over TLS", 20_000, async () => (await senders())[0]?.ssl === true);

  c.isRequired = true;
  c.replace(await credentialsOf(authority, "pg-c"));
  await follow(await lab.open("pg-c", { trust: c }));
  await eventually(
    "both stream over TLS",
    20_000,
    async () => (await senders()).filter(({ ssl }) => ssl).length === 2,
  );

  const serial = b.credentials?.certificate.serialNumber ?? "";
  const list = await revocationList(authority, [serial]);
  const revoked = revocationsText([{ serial, process: "member pg-b", at: 1 }], [list]);
  b.replace(await credentialsOf(authority, "pg-b", revoked));
  a.replace(await credentialsOf(authority, "pg-a", revoked));
  const old = BigInt(`0x${serial}`).toString();
  await eventually("pg-b is back with another one", 20_000, async () => {
    const found = await senders();
    return found.length === 2 && found.every((one) => one.ssl && one.serial !== old);
  });
  isOver = true;
  await writing;

  const request = {
    folder: join(lab.root, "backups"),
    topology: "lab",
    store: lab.store,
    region: "region-1",
    password: secrets.replicator,
    by: "a test",
    reportProgress: () => undefined,
    clock: { now: () => performance.now(), wall: () => Date.now() },
  };
  await assert.rejects(takeBackup(request, within(20_000)), /no encryption/);
  const credentials = await credentialsOf(authority, "backup-here", revoked);
  const tls = { credentials, isRequired: true, isTheirs: false };
  const { record } = await takeBackup({ ...request, tls }, within(60_000));
  assert.equal(record?.role, "standby");
  await admin.end();
});
