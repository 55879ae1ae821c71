/**
 * An edge's certificate: delivered by its agent, reissued for a new key after a revocation, or installed by
 * operators and their tools.
 */
import assert from "node:assert/strict";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { before, test } from "node:test";
import { AdminClient } from "../../../src/adapters/edge/admin-client.ts";
import { EdgeCertifier, type EdgeTrustBundle } from "../../../src/adapters/edge/edge-certifier.ts";
import {
  type CertificateAuthority,
  createCa,
  issueLeaf,
  revocationList,
} from "../../../src/adapters/system/certificate-authority.ts";
import { EdgeCertificate } from "../../../src/edge/edge-certificate.ts";
import type { Identity } from "../../../src/host/trust/identity.ts";
import { revocationsText } from "../../../src/host/trust/revocations.ts";
import { edgeConfig, folder, startHere, type TestEdge } from "../../edge/parts/edges.ts";
import { adminToken, keys, sign } from "../../edge/parts/tables.ts";

const identity: Identity = { topology: "t", region: "west", role: "edge", name: "edge-west" };
let authority: CertificateAuthority;

before(async () => {
  authority = await createCa("t");
});

async function leaf(at = Date.now()): Promise<string> {
  const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] }, at);
  return key + certificate;
}

/** An agent without TLS. Another test covers what it may order. */
function agentOf(edge: TestEdge) {
  const { hostname, port } = new URL(edge.admin);
  const place = { admin: { host: hostname, port: Number(port) }, token: adminToken };
  const [certifier, client] = [new EdgeCertifier(place), new AdminClient(place)];
  let issued = 0;
  const issue = async (publicKey: string) => {
    issued++;
    return (await issueLeaf(authority, { identity, hosts: [], publicKey })).certificate;
  };
  return {
    bring: (trusts: Partial<EdgeTrustBundle>) =>
      certifier.certify(
        { number: 1, authorities: authority.certificate, revoked: "", isRequired: false, ...trusts },
        issue,
        sign,
      ),
    async held() {
      const { body } = await client.call("GET", "/v1/certificate", undefined, AbortSignal.timeout(5000));
      return body as { readonly publicKey: string; readonly serial: string };
    },
    issued: () => issued,
    [Symbol.asyncDispose]: async () => void (await Promise.all([certifier.close(), client.close()])),
  };
}

test("an edge refuses an older secrets change, and an agent that retries it issues no certificate", async () => {
  using state = folder();
  await using edge = await startHere(
    edgeConfig(state.path, { processTls: { topology: "t", agents: ["west"] } }),
  );
  await using agent = agentOf(edge);
  assert.equal((await agent.bring({ number: 5 })).because, "");
  const other = (await createCa("t")).certificate;
  const older = { number: 4, authorities: authority.certificate + other };
  assert.match((await agent.bring(older)).because, /change 4, .* change 5/);
  const issued = agent.issued();
  assert.match((await agent.bring(older)).because, /change 4/);
  assert.equal(agent.issued(), issued);
  assert.equal((await agent.bring({ ...older, number: 5 })).because, "");
});

test("an edge whose certificate was revoked gets one for another key", async () => {
  using state = folder();
  await using edge = await startHere(
    edgeConfig(state.path, { processTls: { topology: "t", agents: ["west"] } }),
  );
  await using agent = agentOf(edge);
  await agent.bring({});
  const before = await agent.held();
  const list = await revocationList(authority, [before.serial]);
  const revoked = revocationsText([{ serial: before.serial, process: "edge edge-west", at: 1 }], [list]);
  assert.equal((await agent.bring({ number: 2, revoked })).because, "");
  const after = await agent.held();
  assert.notEqual(after.publicKey, before.publicKey);
  assert.notEqual(after.serial, before.serial);
});

test("a revocation applies on a failing disk, and survives a restart once it is saved", async () => {
  using state = folder();
  const config = { topology: "t", agents: ["west"] };
  const first = { leaf: await leaf(), authorities: authority.certificate, revoked: "" };
  const own = await EdgeCertificate.open(state.path, { ...config, first });
  const revoked = await revocationList(authority, ["07"]);
  const notice = {
    number: 1,
    certificate: "",
    authorities: authority.certificate,
    revoked,
    isRequired: true,
  };
  // This prevents the file from being replaced.
  const file = join(state.path, "certificate.json");
  mkdirSync(file);
  await own.applyUpdate(sign(JSON.stringify(notice)), keys);
  assert.equal(own.live.credentials?.texts.revoked, revoked);
  rmSync(file, { recursive: true });
  await own.reload();
  const again = await EdgeCertificate.open(state.path, { ...config, first });
  assert.equal(again.live.credentials?.texts.revoked, revoked);
  assert.equal(again.live.isRequired, true);
});

test("replaced certificate files are reloaded, but a half-replaced pair is not", async () => {
  using state = folder();
  const files = {
    leaf: join(state.path, "edge.pem"),
    authorities: join(state.path, "authority.pem"),
    revoked: join(state.path, "revoked.pem"),
  };
  const first = { leaf: await leaf(), authorities: authority.certificate, revoked: "" };
  writeFileSync(files.leaf, first.leaf);
  writeFileSync(files.authorities, first.authorities);
  const own = await EdgeCertificate.open(state.path, { topology: "t", agents: ["west"], first, files });
  const shown = () => own.live.credentials?.texts.leaf;
  assert.equal(shown(), first.leaf);
  const next = await leaf();
  writeFileSync(files.leaf, next.slice(0, next.indexOf("-----BEGIN CERTIFICATE")));
  await own.reload();
  assert.equal(shown(), first.leaf);
  writeFileSync(files.leaf, next);
  await own.reload();
  assert.equal(shown(), next);
  rmSync(files.leaf);
  mkdirSync(files.leaf);
  await own.reload();
  assert.equal(shown(), next);
});
