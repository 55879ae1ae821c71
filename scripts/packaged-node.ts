/** Adds Node to a package: from Node's official archive or from conda-forge, both pinned in `packaged-node.json`. */

import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  writeFileSync,
} from "node:fs";
import { basename, join } from "node:path";
import { replaceFile } from "../src/host/files/atomic-file.ts";
import { findProgram } from "../src/host/find-program.ts";
import { externalFetch } from "../src/host/network/external-fetch.ts";

interface Pins {
  /** By Debian's name of the architecture. The checksums are those of the release's SHASUMS256.txt. */
  readonly official: Readonly<Record<"amd64" | "arm64", { readonly file: string; readonly sha256: string }>>;
  /** For amd64, by NAME=VERSION=BUILD. `files` are those that Node needs to run. */
  readonly condaForge: Readonly<
    Record<string, { readonly sha256: string; readonly files: readonly string[] }>
  >;
}

export const pins = JSON.parse(readFileSync(new URL("packaged-node.json", import.meta.url), "utf8")) as Pins;

/** Some 55 MB, at 100 kB/s. */
const downloadWithinMs = 600_000;

/**
 * Downloads the archive into `directory`, unless it is there. `mirror` has the layout of Node's download site. Resolves with why
 * it is unavailable, or null. Rejects, and keeps nothing, if its checksum is not the pinned one.
 */
export async function downloadNode(
  { file, sha256 }: Pins["official"]["amd64"],
  directory: string,
  mirror: string,
): Promise<string | null> {
  if (existsSync(join(directory, file))) return null;
  const url = new URL(`${mirror.replace(/\/$/, "")}/${file.split("-")[1]}/${file}`);
  const shown = url.origin + url.pathname;
  process.stderr.write(`downloading ${shown}\n`);
  let content: Uint8Array;
  try {
    const response = await externalFetch(url, { signal: AbortSignal.timeout(downloadWithinMs) });
    content = new Uint8Array(await response.arrayBuffer());
    if (!response.ok) return `cannot download ${shown}: HTTP status ${response.status}`;
  } catch (error) {
    const { cause, message } = error as Error;
    return `cannot download ${shown}: ${cause instanceof Error ? cause.message : message}`;
  }
  requireChecksum(shown, hash("sha256", content), sha256);
  replaceFile(join(directory, file), content, 0o644);
  return null;
}

/** Writes bin/node, its libraries and its licences below `target`. `scratch` is a temporary directory. */
export type AddNode = (target: string, scratch: string) => void;

/** Prefers the official archive in `directory`. `add` is null if there is no source, and `notice` says what to do. */
export function findNode(
  architecture: keyof Pins["official"],
  directory: string,
): { readonly add: AddNode | null; readonly notice: string | null } {
  const { file, sha256 } = pins.official[architecture];
  const archive = join(directory, file);
  if (existsSync(archive)) return { add: (target) => addOfficialNode(archive, sha256, target), notice: null };
  const advice = `download Node's official archive ${file} into ${directory}`;
  if (architecture !== "amd64" || findProgram("micromamba") === null)
    return { add: null, notice: `no package for ${architecture}: ${advice}` };
  const notice = `WARNING: the amd64 package gets an older Node from conda-forge, which lacks security fixes. For production, ${advice}`;
  return { add: addCondaForgeNode, notice };
}

export function addOfficialNode(archive: string, sha256: string, target: string): void {
  requireChecksum(archive, hash("sha256", readFileSync(archive)), sha256);
  const extract = (path: string, directory: string) => {
    mkdirSync(directory, { recursive: true });
    const member = `${basename(archive, ".tar.gz")}/${path}`;
    execFileSync("tar", ["-xzf", archive, "--strip-components=1", "-C", directory, member]);
  };
  extract("bin/node", target);
  extract("LICENSE", join(target, "licenses/nodejs"));
  writeFileSync(join(target, "node-origin.txt"), `${sha256}  ${basename(archive)}\n`);
}

function addCondaForgeNode(target: string, scratch: string): void {
  const prefix = join(mkdtempSync(join(scratch, "node-")), "prefix");
  const source = ["--override-channels", "--channel=conda-forge", "--platform=linux-64", "--no-deps"];
  // OpenSSL then reads /etc/ssl, and not a temporary directory that any user of a host could create.
  const destination = ["--prefix", prefix, "--relocate-prefix=/etc"];
  execFileSync("micromamba", ["create", "-qy", ...source, ...destination, ...Object.keys(pins.condaForge)], {
    stdio: ["ignore", "ignore", "inherit"],
  });
  let origin = "";
  for (const [spec, { sha256, files }] of Object.entries(pins.condaForge)) {
    // micromamba has verified the download against the checksum in this record.
    const record = JSON.parse(
      readFileSync(join(prefix, "conda-meta", `${spec.replaceAll("=", "-")}.json`), "utf8"),
    ) as Readonly<Record<"name" | "sha256" | "extracted_package_dir", string>>;
    requireChecksum(spec, record.sha256, sha256);
    for (const file of files) cpSync(realpathSync(join(prefix, file)), join(target, file));
    const licenses = join(record.extracted_package_dir, "info/licenses");
    if (existsSync(licenses)) cpSync(licenses, join(target, "licenses", record.name), { recursive: true });
    origin += `${sha256}  conda-forge::${spec}\n`;
  }
  cpSync(join(prefix, "share/licenses"), join(target, "licenses"), { recursive: true });
  execFileSync("chmod", ["-R", "go-w", target]);
  writeFileSync(join(target, "node-origin.txt"), origin);
}

function requireChecksum(name: string, actual: string, pinned: string): void {
  if (actual !== pinned)
    throw new Error(
      `${name} has the SHA-256 ${actual}, but scripts/packaged-node.json requires ${pinned}: download it again`,
    );
}
