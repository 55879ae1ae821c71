/** scenario.ts [STEP...]: runs the steps in their order, under `network.sh`. `install` and `backups` always run. */
import assert from "node:assert/strict";
import { copyFileSync, existsSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { startS3 } from "../../adapters/objects/s3-server.ts";
import { checkHealthy } from "./checks.ts";
import { checkPermissions, harden, newCommand } from "./least-privilege.ts";
import { ownAccounts } from "./own-accounts.ts";
import { majorUpgrade, replacedHost, restore, totalLoss } from "./recovery-steps.ts";
import {
  backups,
  holdfastUpgrade,
  install,
  newHost,
  packageUpdate,
  reboots,
  removedHost,
  rotations,
  uninstall,
} from "./routine-steps.ts";
import { Site } from "./site.ts";

const optionalSteps = {
  harden,
  reboots,
  "package-update": packageUpdate,
  "new-host": newHost,
  rotations,
  "removed-host": removedHost,
  "major-upgrade": majorUpgrade,
  restore,
  "replaced-host": replacedHost,
  "total-loss": totalLoss,
  "new-command": newCommand,
  "own-accounts": ownAccounts,
  uninstall,
};
/**
 * The major upgrade runs on Debian 12. Debian 13's PostgreSQL 17.12 gives each column an option that conda-forge's newest 18, which
 * is 18.6, cannot restore, so Holdfast refuses that upgrade.
 */
const defaultSteps = Object.keys(optionalSteps).filter((name) => name !== "major-upgrade");
const chosen = process.argv.slice(2);
for (const name of chosen)
  assert.ok(name in optionalSteps, `the steps are ${Object.keys(optionalSteps).join(", ")}`);

const s3 = await startS3();
copyFileSync(s3.place.credentialsFile ?? "", "share/archive-s3");
const s3Port = Number(new URL(s3.place.endpoint ?? "").port);
createServer((client) => pipeline(client, connect(s3Port, "127.0.0.1"), client, () => {})).listen(
  9000,
  "10.0.0.1",
);

const site = new Site();
const isFromRelease = existsSync("share/released.deb");
if (isFromRelease) site.package = "/share/released.deb";
site.expected.isHardened = !(isFromRelease && chosen.includes("harden"));
try {
  await runStep("install", install);
  await runStep("backups", backups);
  if (isFromRelease) await runStep("holdfast-upgrade", holdfastUpgrade);
  for (const [name, step] of Object.entries(optionalSteps))
    if ((chosen.length === 0 ? defaultSteps : chosen).includes(name)) await runStep(name, step);
} catch (error) {
  console.error(error);
  process.exitCode = 1;
  for (const host of site.running)
    writeFileSync(
      `${host.name}.log`,
      await host.read("holdfast status 2>&1 || true; journalctl -u 'holdfast-*'"),
    );
} finally {
  await s3[Symbol.asyncDispose]();
}
process.exit();

async function runStep(name: string, step: (site: Site) => Promise<void>): Promise<void> {
  const startedAt = performance.now();
  await step(site);
  if (step !== uninstall) await checkHealthy(site);
  if (step !== uninstall && site.expected.isHardened) await checkPermissions(site);
  const seconds = Math.round((performance.now() - startedAt) / 1000);
  console.log(`${name}: ${seconds} s, ${site.application.acknowledged.length} acknowledged rows`);
}
