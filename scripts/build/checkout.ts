/**
 * Builds a checkout for the demo, the lab, the tests and the benchmarks, so that they run the bundles that users run.
 *
 * A build's directory is named after a digest of its inputs. So an edit leads to a new build and never to an outdated one, and a
 * run that has begun keeps its build.
 */
import { createHash } from "node:crypto";
import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
} from "node:fs";
import { join } from "node:path";
import { writeCodeCaches } from "../../src/host/bundles/code-caches.ts";
import { namesIn, textIn } from "../../src/host/files/best-effort.ts";
import { packageDirectory as root, useBuild } from "../../src/host/program-file.ts";

const inputDirectories = ["src", "examples", "scripts"];
/** npm's list of what it has installed stands for the libraries. */
const inputFiles = ["package.json", "tsconfig.json", "node_modules/.package-lock.json"];

const builds = join(root, "node_modules", ".cache", "holdfast-builds");

/** Makes this process and its children use a build of the current sources. In a read-only checkout they use the sources. */
export async function useCheckoutBuild(): Promise<void> {
  try {
    mkdirSync(builds, { recursive: true });
    accessSync(builds, constants.W_OK);
  } catch {
    return;
  }
  let directory: string | null = null;
  for (let attempt = 0; directory === null && attempt < 3; attempt++) directory = await build();
  if (directory === null) throw new Error("the sources changed during each of three builds");
  utimesSync(directory, new Date(), new Date());
  removeUnused();
  await writeCodeCaches(directory);
  useBuild(directory);
}

/** Resolves with null if a source changed meanwhile. */
async function build(): Promise<string | null> {
  const digest = digestOfInputs();
  const directory = join(builds, digest);
  if (existsSync(directory)) return directory;
  const unfinished = `${directory}-${process.pid}`;
  try {
    const { buildPrograms } = await import("./programs.ts");
    await buildPrograms({ root, directory: unfinished, isPackaged: false });
    if (digestOfInputs() !== digest) return null;
    renameSync(unfinished, directory);
  } catch (error) {
    // Another process may have finished the same build first.
    if (!existsSync(directory)) throw error;
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
  return directory;
}

function digestOfInputs(): string {
  const files = inputDirectories.flatMap((directory) =>
    readdirSync(join(root, directory), { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name)),
  );
  const hash = createHash("sha256");
  // The paths are absolute, because a build names its checkout.
  for (const file of [...files.sort(), ...inputFiles.map((name) => join(root, name))]) {
    const contents = readFileSync(file);
    hash.update(`${file} ${contents.length}\n`).update(contents);
  }
  return hash.digest("hex").slice(0, 16);
}

/** A build takes 50 MB. The last few stay, and so does any that a process of this checkout was started with. */
function removeUnused(): void {
  const usedAt = (directory: string) => statSync(directory, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const all = readdirSync(builds).map((name) => join(builds, name));
  const older = all.sort((a, b) => usedAt(b) - usedAt(a)).slice(4);
  if (older.length === 0) return;
  const running = namesIn("/proc")
    .filter(Number)
    .flatMap((pid) => [textIn(`/proc/${pid}/cmdline`), textIn(`/proc/${pid}/environ`)]);
  for (const directory of older)
    if (!running.some((text) => text.includes(directory)))
      rmSync(directory, { recursive: true, force: true });
}
