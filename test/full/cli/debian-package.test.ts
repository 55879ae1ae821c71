/**
 * The life of the Debian package on a disk without a running system, as in an image: installed, set up, removed, installed again, purged.
 *
 * The disk is this machine's, with every change in memory.
 */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { globSync, mkdirSync, mkdtempSync, rmdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { findProgram } from "../../../src/host/find-program.ts";

const root = fileURLToPath(new URL("../../..", import.meta.url));
const missing = ["dpkg-deb", "etcd", "man", "micromamba"].filter((name) => findProgram(name) === null);
const isRoot = process.getuid?.() === 0;
const skip = missing.length > 0 ? `needs ${missing.join(" and ")}` : !isRoot && "needs root";

const home = mkdtempSync(join(tmpdir(), "debian-package-"));
const disk = join(home, "disk");
const architecture = process.arch === "arm64" ? "arm64" : "amd64";

function build(folder: string): string {
  mkdirSync(folder);
  const args = [join(root, "scripts/package.ts"), architecture, "--no-download"];
  execFileSync(process.execPath, args, {
    cwd: folder,
    timeout: 420_000,
    stdio: ["ignore", "ignore", "inherit"],
  });
  return globSync(join(folder, "*.deb"))[0] ?? "";
}

/** Runs a command as root in that root file system. */
function on(command: string): string {
  const env = ["env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LC_ALL=C"];
  const shell = [...env, "sh", "-c", `exec 2>&1; ${command}`];
  const { status, stdout } = spawnSync("chroot", [disk, ...shell], { encoding: "utf8", timeout: 120_000 });
  assert.equal(status, 0, `${command}: ${stdout}`);
  return stdout;
}

before(() => {
  if (skip) return;
  execFileSync("mount", ["-t", "tmpfs", "-o", "mode=755", "tmpfs", home]);
  for (const name of ["disk", "changes", "scratch"]) mkdirSync(join(home, name));
  const layers = `lowerdir=/,upperdir=${home}/changes,workdir=${home}/scratch`;
  execFileSync("mount", ["-t", "overlay", "overlay", "-o", layers, disk]);
  execFileSync("mount", ["-t", "proc", "proc", join(disk, "proc")]);
  // Without submounts, because unmounting those would affect this machine.
  execFileSync("mount", ["--bind", "/dev", join(disk, "dev")]);
});

after(() => {
  if (!skip)
    for (const folder of ["disk/proc", "disk/dev", "disk", ""])
      execFileSync("umount", ["--lazy", join(home, folder)]);
  rmdirSync(home);
});

test("a host is set up, removed and purged, and its database stays", { skip }, () => {
  const file = build(join(home, "first"));
  execFileSync("cp", [file, join(disk, "holdfast.deb")]);
  on("dpkg -i /holdfast.deb");
  assert.match(
    on("cat /usr/lib/holdfast/node-origin.txt"),
    /^[0-9a-f]{64} {2}(node-v|conda-forge::nodejs=)/m,
  );
  assert.equal(
    on("grep -rl holdfast-package- /usr/lib/holdfast/bin /usr/lib/holdfast/lib 2>/dev/null || true"),
    "",
  );
  assert.equal(on("stat -c %U:%a /usr/lib/holdfast/dist/programs/cli-agent.cache"), "root:644\n");
  assert.match(on("man holdfast-init"), /set up the first host/);

  const regions = "--region west=127.0.24.1 --region east=127.0.24.2 --witness north=127.0.24.3 --here west";
  on(`holdfast init --name shop ${regions} --no-start`);
  on("holdfast units --region west --install");
  on(
    "cd /var/lib/holdfast && mkdir pg-west pg-west.holdfast && echo 15 > pg-west/PG_VERSION && touch mine journal.jsonl",
  );
  // The package uses its own Node, whichever one the host has.
  assert.match(
    on("cat /etc/systemd/system/holdfast-agent.service"),
    /^ExecStart=\/usr\/lib\/holdfast\/bin\/node (--\S+ )*\/usr\/lib\/holdfast\/bin\/holdfast\.mjs agent /m,
  );
  // The packaged Node may have no Temporal.
  assert.match(on("holdfast restore --to '2026-02-28 14:03' --help"), /^Usage:/m);

  assert.match(on("dpkg -r holdfast"), /kept .*\/pg-west: a database/);
  on("test -e /etc/holdfast/secrets/token && ! test -e /usr/bin/holdfast");
  on("dpkg -i /holdfast.deb");
  on("holdfast validate /etc/holdfast/holdfast.yaml");

  assert.match(on("dpkg -P holdfast"), /kept \/var\/lib\/holdfast\/pg-west: a database/);
  assert.deepEqual(on("ls -A /var/lib/holdfast").trim().split("\n"), ["mine", "pg-west", "pg-west.holdfast"]);
  const places =
    "/etc/holdfast /var/lib/holdfast-secrets /usr/lib/holdfast /var/lib/misc/holdfast* /etc/systemd/system/holdfast*";
  assert.equal(on(`ls -d ${places} 2>/dev/null || true`), "");
});

test("the archive runs where it is unpacked, and finds PostgreSQL in the path of the RHEL family", {
  skip,
}, () => {
  execFileSync("tar", ["-xzf", globSync(join(home, "first/*.tar.gz"))[0] ?? "", "-C", join(disk, "opt")]);
  on("ln -s /opt/holdfast/bin/holdfast /usr/bin/ && rm -r /var/lib/holdfast");
  const major = on("ls /usr/lib/postgresql | tail -1").trim();
  on(
    `cp -a /usr/lib/postgresql/${major} /usr/pgsql-${major} && rm -r /usr/lib/postgresql /usr/bin/pg_lsclusters`,
  );
  const regions = "--region west=127.0.24.1 --region east=127.0.24.2 --witness north=127.0.24.3 --here west";
  assert.match(
    on(`holdfast init --name shop ${regions} --no-start`),
    /PostgreSQL \S+ in \/usr\/pgsql-\d+\/bin/,
  );
  assert.match(on("holdfast units agent --region west"), /^ExecStart=\/opt\/holdfast\/bin\/node /m);
});

test("the same sources give the same package", { skip }, () => {
  const digest = (path: string) => execFileSync("sha256sum", [path], { encoding: "utf8" }).split(" ")[0];
  const [first = ""] = globSync(join(home, "first/*.deb"));
  const second = build(join(home, "second"));
  for (const suffix of [".deb", ".tar.gz"])
    assert.equal(digest(second.replace(/\.deb$/, suffix)), digest(first.replace(/\.deb$/, suffix)));
});
