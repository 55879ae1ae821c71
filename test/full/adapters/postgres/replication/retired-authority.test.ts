/** A CA is retired under load. PostgreSQL itself would keep the connections that use its certificates. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type CertificateAuthority,
  createCa,
  issueLeaf,
} from "../../../../../src/adapters/system/certificate-authority.ts";
import { Credentials } from "../../../../../src/host/trust/credentials.ts";
import { LiveTrust } from "../../../../../src/host/trust/live-trust.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";
import { eventually } from "../../../../eventually.ts";

/** The first CA issues the certificates. */
async function credentialsOf(
  authorities: readonly [CertificateAuthority, ...CertificateAuthority[]],
  name: string,
) {
  const identity = { topology: "lab", region: "here", role: "member", name } as const;
  const { certificate, key } = await issueLeaf(authorities[0], { identity, hosts: [] });
  const believed = authorities.map((one) => one.certificate).join("");
  return new Credentials({ leaf: key + certificate, authorities: believed, revoked: "" });
}

test("standbys with certificates of a retired CA reconnect one by one, and one of the new CA stays connected", {
  timeout: 120_000,
}, async () => {
  const [installation] = await installations();
  assert.ok(installation);
  const names = ["pg-a", "pg-b", "pg-c", "pg-d"] as const;
  await using lab = await Lab.make(installation.binDir, names);
  const [old, next] = [await createCa("lab"), await createCa("lab")];
  const trusts = new Map<string, LiveTrust>();
  for (const name of names) {
    const trust = new LiveTrust(await credentialsOf([old], name));
    trust.isRequired = true;
    trusts.set(name, trust);
  }
  const open = (name: string) => lab.open(name, { trust: trusts.get(name) as LiveTrust });
  const primary = await open("pg-a");
  ok(await primary.initialize({ epoch: 1 }, within(30_000)));
  ok(await primary.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  const follow = async (name: string) => {
    const request = { upstream: lab.upstream("pg-a", 1), onProgress: () => undefined };
    ok(await (await open(name)).rejoin(request, within(60_000)));
  };
  await follow("pg-b");
  await follow("pg-c");

  // As in "holdfast security tls rotate": all trust both CAs, and present certificates of the new one.
  for (const [name, trust] of trusts) trust.replace(await credentialsOf([next, old], name));
  const admin = await lab.admin("pg-a");
  const inForce = async () => {
    const { rows } = await admin.query("select pg_read_file(current_setting('ssl_ca_file')) as text");
    return rows[0].text.includes(next.certificate.trim());
  };
  await eventually("both authorities count", 20_000, inForce);
  await new Promise((done) => setTimeout(done, 1000));
  await follow("pg-d");
  const standbys = ["pg-b", "pg-c", "pg-d"];
  ok(await primary.setQuorum({ epoch: 1, acknowledgements: 1, standbys }, within(5000)));

  const senders = async () => {
    const { rows } = await admin.query(
      `select split_part(application_name, '_', 1) as name, pid, client_serial::text as serial
       from pg_stat_replication join pg_stat_ssl using (pid) where state = 'streaming' order by 1`,
    );
    return new Map((rows as { name: string; pid: number; serial: string }[]).map((row) => [row.name, row]));
  };
  const before = await senders();
  assert.deepEqual([...before.keys()], standbys);

  let [fewest, isOver] = [standbys.length, false];
  const writer = await lab.writer("pg-a");
  const writing = (async () => {
    for (let n = 0; !isOver; n++) {
      await writer.write(`${n}`);
      fewest = Math.min(fewest, (await senders()).size);
    }
  })();
  for (const trust of trusts.values()) {
    const { leaf } = (trust.credentials as Credentials).texts;
    trust.replace(new Credentials({ leaf, authorities: next.certificate, revoked: "" }));
  }
  const serialOf = (name: string) =>
    BigInt(`0x${trusts.get(name)?.credentials?.certificate.serialNumber}`).toString();
  await eventually("each streams with its certificate of the next authority", 20_000, async () => {
    const now = await senders();
    return standbys.every((name) => now.get(name)?.serial === serialOf(name));
  });
  // Any affected connection has closed by now.
  await new Promise((done) => setTimeout(done, 1000));
  isOver = true;
  await writing;
  writer.close();
  assert.equal((await senders()).get("pg-d")?.pid, before.get("pg-d")?.pid);
  await admin.end();
  assert.ok(2 <= fewest, `${fewest} standbys streamed`);
});
