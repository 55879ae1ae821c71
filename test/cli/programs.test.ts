/** A PostgreSQL or etcd of the wrong version is named as such, and the advice leads to a version that works. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { discover } from "../../src/adapters/postgres/server/process/binaries.ts";
import { findEtcd, type Need, type Packages, remedyFor } from "../../src/cli/setup/programs.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

const apt = (offers: Readonly<Record<string, string>>): Packages => ({
  manager: "apt-get",
  offered: (name) => offers[name] ?? null,
});
const jammy = { postgresql: "14", "etcd-server": "3.3.25" };

/** The packages to install, or "manual". */
function planFor(need: Need, packages: Packages | null): string {
  const remedy = remedyFor(need, packages);
  return remedy.kind === "install" ? remedy.packages.join(" ") : remedy.kind;
}

function folderWith(t: TestContext, programs: Readonly<Record<string, string>>): string {
  const folder = temporaryDirectory(t);
  for (const [name, output] of Object.entries(programs))
    writeFileSync(join(folder, name), `#!/bin/sh\necho '${output}'\n`, { mode: 0o755 });
  return folder;
}

test("a package is installed only if its version is supported", () => {
  const postgres: Need = { program: "postgresql", installed: [] };
  const etcd: Need = { program: "etcd", installed: [] };
  assert.equal(planFor(postgres, apt({ postgresql: "15" })), "postgresql");
  assert.equal(planFor(postgres, apt(jammy)), "manual");
  assert.equal(planFor(etcd, apt(jammy)), "manual");
  assert.equal(planFor(postgres, { manager: "dnf", offered: () => "13.22" }), "manual");
  assert.equal(planFor(postgres, null), "manual");
  const newer = { postgresql: "20", "postgresql-17": "17.6", "postgresql-18": "18.1" };
  assert.equal(planFor({ ...postgres, installed: ["20.1"] }, apt(newer)), "postgresql-18");
  assert.equal(planFor({ ...etcd, cluster: "3.5.16" }, apt({ "etcd-server": "3.4.30" })), "manual");
  assert.equal(planFor({ ...etcd, cluster: "3.4.23" }, apt({ "etcd-server": "3.5.16" })), "etcd-server");
});

test("a host for existing data gets exactly its major version", () => {
  const need: Need = { program: "postgresql", installed: [], major: 17 };
  assert.equal(planFor(need, apt({ postgresql: "15", "postgresql-15": "15.18" })), "manual");
  assert.equal(
    planFor(need, apt({ postgresql: "18", "postgresql-17": "17.6", "postgresql-18": "18.1" })),
    "postgresql-17",
  );
});

test("without package lists an installation is attempted, unless an unsupported version is already installed", () => {
  assert.equal(planFor({ program: "postgresql", installed: [] }, apt({})), "postgresql");
  assert.equal(planFor({ program: "postgresql", installed: ["14.19"] }, apt({})), "manual");
});

test("no installation is attempted if up-to-date package lists lack the package", () => {
  const packages: Packages = { manager: "dnf", offered: () => null, hasCurrentLists: true };
  assert.equal(planFor({ program: "etcd", installed: [] }, packages), "manual");
});

test("the reason names the version that the host has or would get", () => {
  assert.match(remedyFor({ program: "postgresql", installed: ["14.19"] }, apt(jammy)).because, /14\.19/);
  assert.match(remedyFor({ program: "etcd", installed: [] }, apt(jammy)).because, /3\.3\.25/);
});

test("a PostgreSQL that is too old is reported with its version", async (t) => {
  const binDir = folderWith(t, { postgres: "postgres (PostgreSQL) 14.19 (Ubuntu)", initdb: "" });
  const account = { name: "", uid: -1, gid: -1, switches: false };
  const { found, unsupported } = await discover({ binDir, account }, {});
  assert.deepEqual([found, unsupported], [null, ["14.19"]]);
});

test("etcd must be 3.4 or later, and of the cluster's minor version or the next one", (t) => {
  const { PATH } = process.env;
  t.after(() => Object.assign(process.env, { PATH }));
  const isUsable = (version: string, cluster?: string) => {
    process.env.PATH = folderWith(t, { etcd: `etcd Version: ${version}` });
    return typeof findEtcd(cluster) === "string";
  };
  assert.deepEqual(
    [
      isUsable("3.3.25"),
      isUsable("3.4.23"),
      isUsable("3.4.30", "3.5.16"),
      isUsable("3.5.1", "3.5.16"),
      isUsable("3.5.1", "3.4.23"),
      isUsable("3.6.0", "3.4.23"),
    ],
    [false, true, false, true, true, false],
  );
});
