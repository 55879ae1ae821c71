/**
 * An adopted cluster with its own TLS setup, as on Debian, can be replicated even when plaintext is rejected.
 */
import assert from "node:assert/strict";
import { chmodSync, chownSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { inspectCluster, markForAdoption } from "../../../../../src/adapters/postgres/adopt/adopt.ts";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import {
  type CertificateAuthority,
  createCa,
  issueLeaf,
} from "../../../../../src/adapters/system/certificate-authority.ts";
import { Credentials } from "../../../../../src/host/trust/credentials.ts";
import { LiveTrust } from "../../../../../src/host/trust/live-trust.ts";
import { Lab } from "../../../../adapters/postgres/lab.ts";
import { OldCluster } from "../../../../adapters/postgres/old-cluster.ts";
import { ok, within } from "../../../../contract/database.ts";
import { temporaryDirectory } from "../../../../temporary-directory.ts";

const leafOf = async (authority: CertificateAuthority, name: string) => {
  const identity = { topology: "lab", region: "here", role: "member", name } as const;
  const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] });
  return key + certificate;
};

test("standbys of an adopted TLS cluster are seeded both before and after plaintext is rejected", async (t) => {
  const folder = temporaryDirectory(t);
  chmodSync(folder, 0o755);
  const file = join(folder, "own.pem");
  writeFileSync(file, await leafOf(await createCa("theirs"), "old"), { mode: 0o600 });
  const { switches, uid, gid } = findOsUser(undefined);
  if (switches) chownSync(file, uid, gid);
  await using old = await OldCluster.make(
    `ssl = on\nssl_cert_file = '${file}'\nssl_key_file = '${file}'\nssl_ca_file = '${file}'\n`,
  );
  await using lab = await Lab.make(old.binaries.binDir);
  const member = { ...lab.member("pg-a"), dataDir: old.dataDir };
  const authority = await createCa("lab");
  const trusts = [new LiveTrust(null), new LiveTrust(null), new LiveTrust(null)] as const;
  await markForAdoption(member, await inspectCluster({ member, dataDir: old.dataDir }));
  const a = await lab.open("pg-a", { member, trust: trusts[0] });
  ok(await a.initialize({ epoch: 1 }, within(30_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  const upstream = lab.upstream("pg-a", 1);
  const joined = async (name: string, trust: LiveTrust) => {
    const one = await lab.open(name, { trust });
    ok(await one.rejoin({ upstream, onProgress: () => undefined }, within(60_000)));
    return one;
  };
  const b = await joined("pg-b", trusts[1]);

  for (const [index, trust] of trusts.entries()) {
    trust.isRequired = true;
    trust.replace(
      new Credentials({
        leaf: await leafOf(authority, `pg-${index}`),
        authorities: authority.certificate,
        revoked: "",
      }),
    );
  }
  // Its agent installs the certificate meanwhile. Until then the clone fails, and is retried as by an agent.
  const signal = within(60_000);
  const c = await lab.open("pg-c", { trust: trusts[2] });
  const copy = () => c.rejoin({ upstream, onProgress: () => undefined }, signal);
  let copied = await copy();
  while (copied.kind !== "succeeded" && !signal.aborted) copied = await copy();
  ok(copied);
  ok(await b.rejoin({ upstream, replace: true, onProgress: () => undefined }, within(60_000)));

  // The original region is lost, and the standbys continue without it.
  ok(await a.end(within(5000)));
  ok(await b.seal({ basis: 1 }, within(5000)));
  ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(10_000)));
  ok(await c.rejoin({ upstream: lab.upstream("pg-b", 2), onProgress: () => undefined }, within(60_000)));
  const admin = await lab.admin("pg-b", "postgres");
  const { rows } = await admin.query("select ssl from pg_stat_replication join pg_stat_ssl using (pid)");
  await admin.end();
  assert.deepEqual(rows, [{ ssl: true }]);
});
