/**
 * The Debian package on hosts that boot systemd, through the operations of the guides.
 *
 * HOLDFAST_TEST_STEPS: run only these steps of `scenario.ts`, such as `major-upgrade,restore`, or a layout and steps of
 * `layout-steps.ts`, such as `two-regions,disaster`.
 * HOLDFAST_TEST_PACKAGE: a package of this checkout, which saves its build.
 * HOLDFAST_TEST_FROM: the package of a release, which is installed first and then upgraded. Leave out the step `harden` to
 * test such an installation as it is.
 * The hosts need 5 GB in TMPDIR. On a slow disk, a tmpfs saves several minutes.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { layouts } from "../../../src/core/config/starter.ts";
import { version } from "../../../src/core/model/version.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import { runInNamespaces } from "../isolation.ts";

const isReady = process.getuid?.() === 0 && existsSync("/opt/holdfast-hosts/image.sh");
const skip = !isReady && "hosts with systemd need root, and scripts/install-test-parts.sh --lifecycle";
const beside = (file: string) => join(import.meta.dirname, file);

const work = temporaryDirectory();
const { HOLDFAST_TEST_FROM: released, HOLDFAST_TEST_STEPS: chosen = "" } = process.env;
let built = process.env.HOLDFAST_TEST_PACKAGE;

const words = chosen.split(",").filter((word) => word !== "");
const chosenLayouts = layouts.filter((layout) => words.includes(layout));
const steps = words.filter((word) => !chosenLayouts.some((layout) => layout === word));

if (chosenLayouts.length === 0)
  test("an installation stays protected from its first boot to its removal", { skip }, () =>
    runOnHosts("scenario.ts", steps),
  );

for (const layout of words.length === 0 && !released ? layouts : chosenLayouts)
  test(`the layout ${layout} loses no more data than the RPO that init printed`, { skip }, () =>
    runOnHosts("layout-scenario.ts", [layout, ...steps]),
  );

if (words.length === 0 && !released)
  test("hosts with only IPv6 fail over and back behind the generated firewall", { skip }, () =>
    runOnHosts("layout-scenario.ts", ["synchronous", "ipv6-firewall", "home", "witness", "offers"]),
  );

const installations = {
  "Ansible installs, and recreated hosts rejoin after a rotation": "synchronous ansible rotate recreate",
  "a kept volume is reused, a revoked host stays out, and empty hosts wait for a restore":
    "synchronous boot revoke restore keep-volume",
  "boot scripts install the layout zones": "zones boot recreate-first",
  "boot scripts install the layout two-regions": "two-regions boot recreate-first",
  "the guide shows the real output": "synchronous guide",
};
if (words.length === 0 && !released)
  for (const [title, args] of Object.entries(installations))
    test(`installation: ${title}`, { skip }, () => runOnHosts("install-scenario.ts", args.split(" ")));

async function runOnHosts(scenario: string, args: readonly string[]): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "lifecycle-"));
  const share = join(directory, "share");
  mkdirSync(share);
  built ??= buildPackage();
  copyFileSync(built, join(share, "current.deb"));
  execFileSync("gcc", ["-O", "-shared", "-fPIC", "-o", join(share, "cgroups.so"), beside("cgroups.c")]);
  if (released) copyFileSync(released, join(share, "released.deb"));

  const code = await runInNamespaces(beside("network.sh"), [
    directory,
    process.execPath,
    beside(scenario),
    ...args,
  ]);
  // After a failure, the runner saves the logs.
  for (const name of readdirSync(directory))
    if (!name.endsWith(".log")) rmSync(join(directory, name), { recursive: true });
  assert.equal(code, 0);
  rmSync(directory, { recursive: true });
}

function buildPackage(): string {
  const architecture = process.arch === "x64" ? "amd64" : "arm64";
  execFileSync(process.execPath, [beside("../../../scripts/package.ts"), architecture, "--no-download"], {
    cwd: work,
  });
  return join(work, `holdfast_${version}_${architecture}.deb`);
}
