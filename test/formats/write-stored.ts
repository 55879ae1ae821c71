/**
 * Writes `stored/VERSION.tar.zst`: what an installation of that release has stored. Its keys and passwords are of no other use.
 *
 *     node test/formats/write-stored.ts COMMIT|DIRECTORY [--with-backups]
 *
 * A backup takes megabytes, so add `--with-backups` only for a release that changes the form of backups or of the archive. From 0.9.0 the
 * archive has an incremental backup, which needs PostgreSQL 17 in HOLDFAST_PG_BIN. The others were written with PostgreSQL 15.
 *
 * 0.1.0 is c1fe54b, 0.2.0 6615f4031^, 0.3.0 0085c23b, 0.4.0 1e052eff, 0.6.0 c9a134437 and 0.9.0 9e92052cb.
 */
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { constants, zstdCompressSync } from "node:zlib";
import { checkOut } from "../../bench/upgrade/checkout.ts";
import { openStore } from "../../src/adapters/adapters.ts";
import { compileFor } from "../../src/agent/process/stored-topology.ts";
import { Installation, members } from "./installation.ts";

using checkout = checkOut(process.argv[2] ?? ".");
const installation = new Installation(checkout);
const { home, topologyFile, secretsDir } = installation;
try {
  await installation.use();
  const topology = compileFor(topologyFile, readFileSync(topologyFile, "utf8"));
  if (typeof topology === "string") throw new Error(topology);
  // etcd's files are etcd's own format, so the fixture has its keys and values instead.
  const store = await openStore(topology, secretsDir, 5000);
  const listed = await store.list("", AbortSignal.timeout(10_000)).finally(() => store.close());
  const records = Object.fromEntries(listed.records.map(({ key, value }) => [key, value]));
  writeFileSync(join(home, "stored.json"), JSON.stringify({ home, records }, null, 1));
  await installation.end();

  const backups = process.argv.includes("--with-backups") ? [] : ["./archive", "./backups"];
  const omitted = [...members, ...backups, "etcd", "socket", "compile-cache", "*.wal", "*.log", "*.sock"];
  const options = ["--sort=name", "--owner=0", "--group=0", ...omitted.map((name) => `--exclude=${name}`)];
  const tar = execFileSync("tar", ["-c", ...options, "-C", home, "."], { maxBuffer: 2 ** 28 });
  const params = { [constants.ZSTD_c_compressionLevel]: 15, [constants.ZSTD_c_windowLog]: 26 };
  writeFileSync(
    new URL(`stored/${checkout.version}.tar.zst`, import.meta.url),
    zstdCompressSync(tar, { params }),
  );
} finally {
  await installation.remove(members);
}
