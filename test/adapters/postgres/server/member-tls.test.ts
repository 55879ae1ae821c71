/** Tests a standby's TLS parameters, and its switch from unencrypted replication to TLS. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  clientTls,
  type MemberTls,
  serverTls,
  withoutTls,
  writeMemberTls,
} from "../../../../src/adapters/postgres/server/settings/member-tls.ts";
import { conninfo, conninfoText } from "../../../../src/adapters/postgres/server/settings/settings.ts";
import {
  createCa,
  issueLeaf,
  revocationList,
} from "../../../../src/adapters/system/certificate-authority.ts";
import type { Member } from "../../../../src/core/model/topology.ts";
import { Credentials } from "../../../../src/host/trust/credentials.ts";
import { LiveTrust } from "../../../../src/host/trust/live-trust.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const address = { host: "10.1.0.5", port: 5432 };
const member: Member = {
  name: "pg-north",
  region: "eu-north",
  address,
  gate: address,
  dataDir: "/data/o'brien",
  promotable: true,
};
const upstream = { member: "pg-west", address, epoch: 3 };
const tls = (isRequired: boolean): MemberTls => ({
  leafFile: "/data/o'brien.holdfast/tls.pem",
  caFile: "/data/authorities.pem",
  crlFile: "/data/revoked.pem",
  retiredCaFile: "/data/retired.pem",
  isAnyRevoked: false,
  hasReplicatorCn: true,
  isRequired,
});

test("a standby prefers TLS, and requires it once every process supports it", () => {
  const of = (own: MemberTls | null) => conninfo({ member, overrides: {}, tls: own }, upstream, "/pass");
  assert.match(of(null), /sslmode='disable'$/);
  assert.match(of(tls(false)), /sslmode='prefer'/);
  assert.match(of(tls(true)), /sslmode='verify-ca' .*sslrootcert='\/data\/authorities\.pem'/);
});

test("a standby keeps its other connection parameters when it switches to TLS", () => {
  const before = conninfo({ member, overrides: {} }, upstream, "/pass");
  const changed = `${withoutTls(before)} ${conninfoText(clientTls(tls(true)))}`;
  assert.equal(changed, conninfo({ member, overrides: {}, tls: tls(true) }, upstream, "/pass"));
  assert.equal(`${withoutTls(changed)} ${conninfoText(clientTls(tls(true)))}`, changed);
});

test("an empty CRL file is not configured, because PostgreSQL would not start with it", async (t) => {
  const stateDir = temporaryDirectory(t);
  const authority = await createCa("orders");
  const identity = { topology: "orders", region: "eu-north", role: "member", name: "pg-north" } as const;
  const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] });
  const settings = async (revoked: string) => {
    const texts = { leaf: key + certificate, authorities: authority.certificate, revoked };
    const account = {
      name: "me",
      uid: process.getuid?.() ?? 0,
      gid: process.getgid?.() ?? 0,
      switches: false,
    };
    const place = { stateDir, account, isUserManaged: false };
    const written = await writeMemberTls(new LiveTrust(new Credentials(texts)), place);
    assert.ok(written);
    return serverTls(written);
  };
  // An operator's script with nothing to write leaves only a newline.
  assert.equal((await settings("\n")).ssl_crl_file, "");
  assert.match((await settings(await revocationList(authority, ["4A"]))).ssl_crl_file ?? "", /revoked\.pem$/);
});
