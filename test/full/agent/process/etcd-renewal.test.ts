/** A real etcd accepts renewed certificates beside the old ones, so hosts can renew theirs at any time. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { cpSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { createAdminKey, queryEtcdEndpoints, SecretsDirectory } from "../../../../src/adapters/adapters.ts";
import { findFreePorts } from "../../../../src/adapters/system/free-port.ts";
import { issueEtcdCertificate, renewEtcdCertificates } from "../../../../src/agent/process/etcd-renewal.ts";
import { checkExpiry } from "../../../../src/agent/process/host-checks/expiry.ts";
import { createHostKeys } from "../../../../src/agent/process/keys/issuer.ts";
import {
  createEtcdCa,
  etcdTlsSettings,
  makeEtcdCertificate,
} from "../../../../src/cli/setup/etcd-certificates.ts";
import type { Topology } from "../../../../src/core/model/topology.ts";
import { findProgram } from "../../../../src/host/find-program.ts";
import { eventually } from "../../../contract/store-place.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const skip = findProgram("etcd") === null && "etcd is not installed";
const inYears = (years: number) => Date.now() + years * 365 * 86_400_000;

test("etcd's certificates are renewed after five years, and work with the old ones in both directions", {
  skip,
}, async (t) => {
  const root = temporaryDirectory(t);
  const [old, renewed] = [join(root, "old"), join(root, "renewed")];
  const regions = [{ name: "west", agent: { host: "127.0.0.1", port: 7400 } }];
  const topology = { name: "shop", regions } as unknown as Topology;
  mkdirSync(old);
  await createEtcdCa(old, topology);
  await makeEtcdCertificate(old, topology, "west");
  cpSync(old, renewed, { recursive: true });
  assert.deepEqual(await renewEtcdCertificates(renewed, inYears(4)), []);
  assert.deepEqual(await renewEtcdCertificates(renewed, inYears(6)), ["etcd-ca.pem", "etcd-cert.pem"]);
  const expired = async (secrets: string) =>
    (await checkExpiry("west", secrets, undefined, inYears(11))).map(({ subject }) => subject);
  assert.deepEqual([await expired(old), await expired(renewed)], [["west/etcd-ca", "west/etcd-cert"], []]);

  for (const [server, client] of [
    [old, renewed],
    [renewed, old],
  ] as const) {
    const [url = "", peerUrl] = (await findFreePorts(2)).map((port) => `https://127.0.0.1:${port}`);
    const urls = [
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
      `--listen-peer-urls=${peerUrl}`,
    ];
    const etcd = spawn("env", [...etcdTlsSettings(server, url), "etcd", ...urls], {
      cwd: server,
      stdio: "ignore",
    });
    const exited = once(etcd, "exit");
    try {
      await eventually(
        "etcd responds",
        async () => (await queryEtcdEndpoints([url], client, 2000))[0] instanceof Object,
      );
    } finally {
      etcd.kill("SIGKILL");
      await exited;
    }
  }
});

test("a database host extends a witness's own etcd certificate, and no other", async (t) => {
  const directory = temporaryDirectory(t);
  const agent = { host: "127.0.0.1", port: 7400 };
  const regions = [
    { name: "west", agent },
    { name: "north", role: "witness", agent },
  ];
  const topology = { name: "shop", regions, dataStores: [], edges: [] } as unknown as Topology;
  createAdminKey(directory);
  await createEtcdCa(directory, topology);
  const keys = createHostKeys(topology, new SecretsDirectory(directory));
  const issued = await Promise.all(
    regions.map(({ name }) => issueEtcdCertificate(directory, topology, name, [])),
  );
  t.mock.timers.enable({ apis: ["Date"], now: inYears(6) });
  const extended = [];
  for (const files of issued) {
    const outcome = await keys.secretsFor("north", files["etcd-cert.pem"] ?? "");
    assert.ok("response" in outcome);
    const pem = outcome.response.files["etcd-cert.pem"];
    extended.push(pem && inYears(9) < Date.parse(new X509Certificate(pem).validTo));
  }
  assert.deepEqual(extended, [undefined, true]);
});
