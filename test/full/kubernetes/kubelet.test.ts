/**
 * The image and the chart on a real kubelet. Each scenario is a program that runs in isolation, with a new cluster.
 *
 * HOLDFAST_TEST_IMAGES names a directory that keeps the images between runs, and the last run's logs in `node/var/log`.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { checkOut } from "../../../bench/upgrade/checkout.ts";
import { lastRelease } from "../../../scripts/release/stages.ts";
import { runInNamespaces } from "../isolation.ts";
import { root } from "./cluster.ts";

const isReady = process.getuid?.() === 0 && existsSync("/opt/holdfast-kubernetes/base.packages");
const skip = !isReady && "a kubelet needs root, and scripts/install-test-parts.sh --kubernetes";
const kept = process.env.HOLDFAST_TEST_IMAGES;
const directory = kept ?? mkdtempSync(join(tmpdir(), "kubelet-"));
const [context, build, node] = [
  join(directory, "context"),
  join(directory, "build"),
  join(directory, "node"),
];
after(() => kept ?? rmSync(directory, { recursive: true }));

test("the image builds from the Debian package and a base image of the operator's choice", {
  skip,
}, async () => {
  await buildImage(root, context, "1", "--no-download");
});

test("a Helm release of the last version is upgraded, survives a failed upgrade, applies changes to mounted files, and recovers from a total loss", {
  skip,
}, async () => {
  const released = join(directory, "released");
  if (!existsSync(join(released, "usr"))) {
    using checkout = checkOut(lastRelease);
    await buildImage(checkout.folder, released, "released", "--no-download");
    execFileSync("sh", ["-c", "dpkg-deb --extract holdfast_*.deb ."], { cwd: released });
  }
  await runScenario("operations.ts", join(released, "usr/lib/holdfast"));
});

test(
  "three Helm releases lose no write when pods are deleted, partitioned, upgraded and killed",
  { skip },
  () => runScenario("three-regions.ts"),
);

test("edges on plain hosts find the pods of a headless Service", { skip }, () =>
  runScenario("plain-hosts.ts"),
);

/** The Debian package goes to `cwd`. `flags` are for the checkout's own `package.ts`. */
async function buildImage(checkout: string, cwd: string, tag: string, ...flags: string[]): Promise<void> {
  mkdirSync(cwd, { recursive: true });
  const architecture = process.arch === "x64" ? "amd64" : "arm64";
  execFileSync(process.execPath, [join(checkout, "scripts/package.ts"), architecture, ...flags], { cwd });
  const script = join(import.meta.dirname, "images.sh");
  assert.equal(await runIsolated(build, ["sh", script, join(checkout, "Containerfile"), cwd, tag]), 0);
}

/** `disk` holds the command's /etc, /var and /opt. */
function runIsolated(disk: string, command: readonly string[]): Promise<number | null> {
  return runInNamespaces(join(import.meta.dirname, "isolate.sh"), [disk, ...command]);
}

async function runScenario(file: string, ...args: readonly string[]): Promise<void> {
  rmSync(node, { recursive: true, force: true });
  mkdirSync(join(node, "var/lib"), { recursive: true });
  // The layers never change, so hard links will do. containerd's databases do.
  const copy = 'cp -al containerd "$0" && cp --parents --remove-destination containerd/*/*.db "$0"';
  execFileSync("sh", ["-c", copy, join(node, "var/lib")], { cwd: join(build, "var/lib") });
  assert.equal(await runIsolated(node, [process.execPath, join(import.meta.dirname, file), ...args]), 0);
}
