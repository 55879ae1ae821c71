/** A revoked certificate stays refused in every region while its CA is rotated, as verified by OpenSSL. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { SecretsDirectory } from "../../../../src/adapters/adapters.ts";
import {
  createCa,
  issueLeaf,
  revocationList,
} from "../../../../src/adapters/system/certificate-authority.ts";
import {
  makeTrust,
  openCredentials,
  readCa,
  readTrust,
} from "../../../../src/adapters/system/trust-directory.ts";
import type { SecretsBody } from "../../../../src/core/model/secrets.ts";
import { changeSecrets } from "../../../../src/features/secrets/decisions.ts";
import { agentOf } from "../../../../src/host/trust/identity.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const root = temporaryDirectory();
const wish = { identity: agentOf("orders", "eu-west"), hosts: [] };

test("every trusted CA has a revocation list, and a revoked process issues itself a new certificate", async () => {
  const west = new SecretsDirectory(join(root, "west"));
  await makeTrust(join(west.directory, "trust"), "orders");
  cpSync(west.directory, join(root, "north"), { recursive: true });
  const north = new SecretsDirectory(join(root, "north"));
  cpSync(west.directory, join(root, "late"), { recursive: true });
  const late = new SecretsDirectory(join(root, "late"));
  const trust = join(north.directory, "trust");
  const order = async (ask: Pick<SecretsBody, "act" | "certificates">) => {
    const number = west.number + 1;
    const reported = { number, did: `${ask.act} authority`, by: "ann" };
    const change = await west.prepareChange(
      (contents, make, at) => changeSecrets(contents, { ...ask, name: "authority" }, make, number, at),
      reported,
      "orders",
    );
    if (change.kind === "unchanged") return change.because;
    await west.apply(change.record);
    await north.apply(change.record);
    return "";
  };
  const issue = async () => {
    const authority = readCa(trust);
    assert.ok(authority);
    return (await issueLeaf(authority, wish)).certificate;
  };
  /** Empty: the certificate is trusted. */
  const whyNot = (certificate: string) => {
    const file = join(root, "leaf.pem");
    writeFileSync(file, certificate);
    const files = ["-CAfile", join(trust, "authority.pem"), "-CRLfile", join(trust, "revoked.pem")];
    const { status, stderr } = spawnSync("openssl", ["verify", "-crl_check", ...files, file], {
      encoding: "utf8",
    });
    return status === 0 ? "" : stderr;
  };
  const own = await openCredentials(trust, wish);
  assert.ok(own);
  const good = await issue();
  const bad = await issue();
  const serials = [own.certificate.serialNumber, new X509Certificate(bad).serialNumber];
  const certificates = serials.map((serial) => ({ serial, process: "agent eu-west" }));
  assert.equal(await order({ act: "revoke", certificates }), "");
  assert.match(await order({ act: "revoke", certificates }), /refuses this certificate already/);
  assert.deepEqual([whyNot(good), /revoked/.test(whyNot(bad))], ["", true]);
  // A region that was down gets only the newest change.
  const password = { number: west.number + 1, did: "rotate app", by: "ann" };
  const later = await west.prepareChange(
    (contents, make, at) =>
      changeSecrets(contents, { act: "rotate", name: "app" }, make, password.number, at),
    password,
    "orders",
  );
  assert.ok(later.kind === "changed");
  await late.apply(later.record);
  await west.apply(later.record);
  assert.deepEqual(readTrust(join(late.directory, "trust")), readTrust(trust));
  const next = await openCredentials(trust, wish);
  assert.notEqual(next?.certificate.serialNumber, own.certificate.serialNumber);

  // The next CA is first trusted, then issues certificates, and finally replaces the old one.
  for (const step of ["believed", "issues"]) {
    assert.equal(await order({ act: "rotate" }), "");
    assert.deepEqual(
      [whyNot(good), whyNot(await issue()), /revoked/.test(whyNot(bad))],
      ["", "", true],
      step,
    );
  }
  assert.match(await order({ act: "revoke", certificates: [{ serial: "4A", process: "x" }] }), /tls retire/);
  assert.equal(await order({ act: "retire" }), "");
  const newest = await openCredentials(trust, wish);
  assert.equal(newest?.texts.revoked, "");
  assert.equal(newest?.certificate.checkIssued(new X509Certificate(readCa(trust)?.certificate ?? "")), true);
});

test("a host whose clock is a day behind still trusts the others after a revocation", async () => {
  const dayMs = 24 * 3_600_000;
  const made = Date.now() - 5 * dayMs;
  const authority = await createCa("orders", made);
  const files = {
    authority: authority.certificate,
    list: await revocationList(authority, ["4A"]),
    leaf: (await issueLeaf(authority, wish, made)).certificate,
  };
  const pathOf = (name: keyof typeof files) => join(root, `behind-${name}.pem`);
  for (const name of ["authority", "list", "leaf"] as const) writeFileSync(pathOf(name), files[name]);
  const { status, stderr } = spawnSync(
    "openssl",
    [
      ...["verify", "-crl_check", "-attime", String(Math.floor((Date.now() - dayMs) / 1000))],
      ...["-CAfile", pathOf("authority"), "-CRLfile", pathOf("list"), pathOf("leaf")],
    ],
    { encoding: "utf8" },
  );
  assert.equal(status, 0, stderr);
});
