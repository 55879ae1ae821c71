/** Serial numbers are unique only within a CA, so another CA's revocation closes no connection. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "pg";
import {
  createCa,
  issueLeaf,
  revocationList,
} from "../../../../../src/adapters/system/certificate-authority.ts";
import { Credentials } from "../../../../../src/host/trust/credentials.ts";
import { LiveTrust } from "../../../../../src/host/trust/live-trust.ts";
import { installations, Lab, secrets } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";
import { eventually } from "../../../../eventually.ts";

test("a connection is closed only if the issuing CA has revoked its certificate", async () => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a"]);
  const [authority, other] = [await createCa("lab"), await createCa("elsewhere")];
  const identity = { topology: "lab", region: "here", role: "member", name: "pg-a" } as const;
  const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] });
  const credentialsWith = (revoked: string) =>
    new Credentials({ leaf: key + certificate, authorities: authority.certificate, revoked });
  const trust = new LiveTrust(credentialsWith(""));
  const database = await lab.open("pg-a", { trust });
  ok(await database.initialize({ epoch: 1 }, within(60_000)));
  ok(await database.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(30_000)));

  const client = new Client({
    ...lab.member("pg-a").address,
    user: "app",
    password: secrets.app,
    database: "orders",
    ssl: { cert: certificate, key, rejectUnauthorized: false },
  });
  let isEnded = false;
  client
    .on("error", () => undefined)
    .on("end", () => {
      isEnded = true;
    });
  await client.connect();
  const admin = await lab.admin("pg-a");
  const listsInForce = async () => (await admin.query("show ssl_crl_file")).rows[0].ssl_crl_file !== "";

  const serial = credentialsWith("").certificate.serialNumber;
  const theirs = await revocationList(other, [serial]);
  trust.replace(credentialsWith((await revocationList(authority, [])) + theirs));
  await eventually("the lists are in force", 20_000, listsInForce);
  // Connections are closed 300 ms later.
  await new Promise((done) => setTimeout(done, 1500));
  assert.equal(isEnded, false, "another authority's list has ended it");

  trust.replace(credentialsWith((await revocationList(authority, [serial])) + theirs));
  await eventually("it is ended", 20_000, async () => isEnded);
  await admin.end();
});
