/**
 * The Debian package on hosts that boot systemd, through the operations of the guides.
 *
 * HOLDFAST_TEST_STEPS: run only these steps of `scenario.ts`, such as `major-upgrade,restore`.
 * HOLDFAST_TEST_FROM: the package of a release, which is installed first and then upgraded. Leave out the step `harden` to
 * test such an installation as it is.
 * The hosts need 5 GB in TMPDIR. On a slow disk, a tmpfs saves several minutes.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { version } from "../../../src/core/model/version.ts";
import { runInNamespaces } from "../isolation.ts";

const isReady = process.getuid?.() === 0 && existsSync("/opt/holdfast-hosts/image.sh");
const skip = !isReady && "hosts with systemd need root, and scripts/install-test-parts.sh --lifecycle";
const beside = (file: string) => join(import.meta.dirname, file);

test("an installation stays protected from its first boot to its removal", { skip }, async () => {
  const directory = mkdtempSync(join(tmpdir(), "lifecycle-"));
  const share = join(directory, "share");
  mkdirSync(share);
  const architecture = process.arch === "x64" ? "amd64" : "arm64";
  execFileSync(process.execPath, [beside("../../../scripts/package.ts"), architecture], { cwd: share });
  renameSync(join(share, `holdfast_${version}_${architecture}.deb`), join(share, "current.deb"));
  execFileSync("gcc", ["-O", "-shared", "-fPIC", "-o", join(share, "cgroups.so"), beside("cgroups.c")]);
  const { HOLDFAST_TEST_FROM: released, HOLDFAST_TEST_STEPS: steps } = process.env;
  if (released) copyFileSync(released, join(share, "released.deb"));

  const scenario = [process.execPath, beside("scenario.ts"), ...(steps?.split(",") ?? [])];
  const code = await runInNamespaces(beside("network.sh"), [directory, ...scenario]);
  // After a failure, the runner saves the logs.
  for (const name of readdirSync(directory))
    if (!name.endsWith(".log")) rmSync(join(directory, name), { recursive: true });
  assert.equal(code, 0);
  rmSync(directory, { recursive: true });
});
