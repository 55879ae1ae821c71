/** Which member `holdfast psql` chooses, and which arguments reach psql. No server runs. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { exit } from "../../src/cli/exit.ts";
import { starterText } from "../../src/core/config/starter.ts";
import { programFile } from "../../src/host/program-file.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

const root = temporaryDirectory();

const regions = ["a", "b", "c"].map((name, at) => ({ name, host: `127.0.0.${at + 1}`, votesOnly: false }));
const text = starterText({
  name: "shop",
  mode: "auto",
  regions,
  servicePort: null,
  etcd: [],
  stateDir: root,
});
writeFileSync(join(root, "holdfast.yaml"), text.replace(/\/pg-[abc]\b/g, "/data"));
for (const name of ["data", "data.holdfast"]) mkdirSync(join(root, name));
writeFileSync(join(root, "data/holdfast.member.json"), JSON.stringify({ member: "pg-b" }));
// No such version is installed, so the psql in PATH runs.
writeFileSync(join(root, "data/PG_VERSION"), "99\n");
writeFileSync(join(root, "psql"), '#!/bin/sh\necho "$@"\n', { mode: 0o755 });

const psql = (...args: readonly string[]) =>
  spawnSync(process.execPath, [programFile("src/cli/cli.ts"), "psql", ...args], {
    cwd: root,
    env: { PATH: `${root}:${process.env.PATH}`, NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE },
    encoding: "utf8",
  });

test("another host's member is not mistaken for the local one that has the same dataDir", () => {
  assert.equal(psql("--member", "pg-a").status, exit.refused);
  assert.equal(psql().status, exit.ok);
});

test("-h is psql's host, not a request for help that succeeds without running the SQL", () => {
  assert.equal(psql("--member", "pg-b", "-h", root, "-c", "vacuum").stdout, `-h ${root} -c vacuum\n`);
});
