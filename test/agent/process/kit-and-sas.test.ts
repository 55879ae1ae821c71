/** No credential or kit of an archive expires unannounced. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { checkKit, kitNoteFile } from "../../../src/agent/process/host-checks/kit-note.ts";
import { checkSasExpiry } from "../../../src/agent/process/host-checks/sas-expiry.ts";
import { noteKit } from "../../../src/cli/setup/kit-file.ts";
import type { ArchiveView } from "../../../src/core/model/archive.ts";
import type { HostCheck } from "../../../src/core/model/host-requirements.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { kitConditions, unknownKit } from "../../../src/core/review/conditions/kit.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

function setUp(t: TestContext) {
  const root = temporaryDirectory(t);
  const [keyFile, credentialsFile] = [join(root, "key"), join(root, "sas")];
  const withContainer = (container: string) => {
    const to = { kind: "azure", endpoint: "https://acme.test", container, prefix: "", credentialsFile };
    return {
      dataStores: [{ name: "db", archive: { keyFile, places: [{ name: "far", to }] } }],
    } as unknown as Topology;
  };
  return { secretsDir: join(root, "secrets"), keyFile, credentialsFile, withContainer };
}

test("a SAS warns 30 days before its end and pages 3 days before, or later if it is short-lived", (t) => {
  const { credentialsFile, withContainer } = setUp(t);
  for (const [secret, severity] of [
    ["sp=rw&se=2027-03-01&sig=x", undefined],
    ["?se=2027-01-20T00%3A00%3A00Z&sig=x", "warning"],
    ["se=2027-01-02&sig=x", "error"],
    ["se=2026-12-01&sig=x", "error"],
    ["se=2028-01-01&ske=2027-01-02&sig=x", "error"],
    ["st=2026-12-31&se=2027-01-07&sig=x", undefined],
    ["st=2026-12-26&se=2027-01-02&sig=x", "warning"],
    ["si=policy&sig=x", undefined],
    [`${"a".repeat(86)}==`, undefined],
  ] as const) {
    writeFileSync(credentialsFile, `${secret}\n`);
    assert.equal(
      checkSasExpiry("west", withContainer("a"), Date.UTC(2027, 0, 1))[0]?.severity,
      severity,
      secret,
    );
  }
});

test("a kit is outdated by a new key, destination or SAS, and not by the order or the removal of keys", (t) => {
  const { secretsDir, keyFile, credentialsFile, withContainer } = setUp(t);
  const lacks = (container = "a") => checkKit(withContainer(container), secretsDir)?.lacks.length;
  writeFileSync(keyFile, "AGE-SECRET-KEY-1A\nAGE-SECRET-KEY-1B\nAGE-SECRET-KEY-1C\n");
  assert.equal(lacks(), undefined);
  noteKit(withContainer("a"), secretsDir);
  assert.doesNotMatch(readFileSync(kitNoteFile(secretsDir), "utf8"), /SECRET/);
  writeFileSync(keyFile, "# rotated\nAGE-SECRET-KEY-1B\r\nAGE-SECRET-KEY-1A\n");
  assert.deepEqual([lacks(), lacks("b")], [0, 1]);
  writeFileSync(keyFile, "AGE-SECRET-KEY-1D\nAGE-SECRET-KEY-1A\n");
  assert.equal(lacks(), 1);
  writeFileSync(credentialsFile, "se=2028-01-01&sig=x");
  assert.equal(lacks(), 2);
});

test("only the newest kit of all hosts counts, and readiness says if none is known", () => {
  const severities = (...kits: HostCheck["kit"][]) => {
    const view = { archives: [{} as ArchiveView], hostChecks: kits.map((kit) => ({ kit }) as HostCheck) };
    return [...kitConditions(view), ...unknownKit(view)].map(({ severity }) => severity);
  };
  assert.deepEqual(
    severities({ writtenAt: 1, lacks: ["a key"] }, { writtenAt: 2, lacks: [] }, undefined),
    [],
  );
  assert.deepEqual(severities({ writtenAt: 1, lacks: [] }, { writtenAt: 2, lacks: ["a key"] }), ["warning"]);
  assert.deepEqual(severities(undefined), ["notice"]);
});
