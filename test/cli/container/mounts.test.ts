/** What a container does with changed mounted files. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, utimesSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { readSecretsBundle, writeSecretsBundle } from "../../../src/agent/process/secrets-bundle.ts";
import { syncSecrets } from "../../../src/cli/container/mounted-secrets.ts";
import { type MountHistory, observeMount } from "../../../src/cli/container/mounted-topology.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const root = temporaryDirectory();

function newPod(hasAgent: boolean) {
  const [from, config] = [mkdtempSync(join(root, "mount-")), mkdtempSync(join(root, "config-"))];
  const volume = join(config, "secrets");
  const mount = (files: Record<string, string>) => {
    rmSync(from, { recursive: true });
    writeSecretsBundle(join(from, "secrets"), files);
    syncSecrets(from, config, hasAgent);
    return readSecretsBundle(volume);
  };
  return { volume, mount };
}

test("secrets that an operator manages follow the mount, and secrets that agents have rotated or deleted are not restored from it", () => {
  const { volume, mount } = newPod(true);
  mount({ token: "1", "postgres.json": "1", "roles.json": "1", s3: "1", "etcd-ca.key": "1" });
  writeSecretsBundle(volume, { "postgres.json": "rotated" });
  rmSync(join(volume, "etcd-ca.key"));
  const followed = { "roles.json": "2", s3: "2", added: "2" };
  assert.deepEqual(
    mount({ ...followed, token: "2", "postgres.json": "2", "etcd-ca.key": "1", "admin.pub": "2" }),
    {
      ...followed,
      token: "1",
      "postgres.json": "rotated",
    },
  );
});

test("a volume from version 0.4.0 adopts the mounted secrets, but keeps edited files and archive keys until the mount changes", () => {
  const { volume, mount } = newPod(true);
  const kept = { token: "1", edited: "by hand", key: "AGE-SECRET-KEY-1A" };
  writeSecretsBundle(volume, { ...kept, s3: "old" });
  utimesSync(join(volume, "edited"), 0, new Date(Date.now() + 60_000));
  const mounted = (text: string) => ({ token: "1", edited: text, key: text, s3: text });
  for (const text of ["1", "1"]) assert.deepEqual(mount(mounted(text)), { ...kept, s3: text });
  assert.deepEqual(mount(mounted("2")), mounted("2"));
});

test("a pod without an agent adopts the mounted token, and deletes the CA's key", () => {
  const { mount } = newPod(false);
  mount({ token: "1", "trust__authority.key": "1" });
  assert.deepEqual(mount({ token: "2", "renewal.key": "2" }), { token: "2" });
});

test("a changed mounted topology is applied, unless the cluster has already run it and moved on", () => {
  // Each observation is the mounted and the running topology.
  for (const [observations, isApplied] of [
    ["aa ba", true],
    ["aa ab", false],
    ["ab ab", false],
    ["aa ab ac bc", false],
    ["aa ab aa ba", true],
    ["aa ab bb ab", true],
    ["aa ab cb", true],
  ] as const) {
    let history: MountHistory | null = null;
    for (const [mounted = "", running = ""] of observations.split(" "))
      history = observeMount(history, mounted, running);
    assert.equal(history?.settled !== observations.at(-2), isApplied, observations);
  }
});
