/**
 * `npm run edge:mutants [-- WORD...]`: applies each mutant whose name contains a word to a copy of the project, and runs its tests.
 *
 * A mutant counts as caught only if its module still loads, and its tests fail with it and pass without it. Exits 1 otherwise.
 */
import { spawnSync } from "node:child_process";
import { chmodSync, cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { edgeMutants } from "./all.ts";
import type { EdgeMutant } from "./mutant.ts";

const testsWithinMs = 600_000;
const words = process.argv.slice(2);
const chosen = edgeMutants.filter(
  ({ name }) => words.length === 0 || words.some((word) => name.includes(word)),
);
const root = join(import.meta.dirname, "../../..");
const copy = mkdtempSync(join(tmpdir(), "holdfast-mutants-"));
const passesWithoutMutant = new Map<string, boolean>();

try {
  // PostgreSQL may run as another user, from `node_modules`.
  chmodSync(copy, 0o755);
  for (const path of ["src", "test", "package.json"])
    cpSync(join(root, path), join(copy, path), { recursive: true });
  symlinkSync(join(root, "node_modules"), join(copy, "node_modules"));
  let caught = 0;
  for (const mutant of chosen) {
    const outcome = outcomeOf(mutant);
    if (outcome === "caught") caught++;
    process.stdout.write(`${mutant.name.padEnd(76)} ${outcome}\n`);
  }
  process.stdout.write(`${caught} of ${chosen.length} mutants were caught\n`);
  process.exitCode = 0 < caught && caught === chosen.length ? 0 : 1;
} finally {
  rmSync(copy, { recursive: true, force: true });
}

function outcomeOf({ file, from, to, tests, title }: EdgeMutant): string {
  const command = [...(title === undefined ? [] : [`--test-name-pattern=${title}`]), join("test", tests)];
  const key = command.join(" ");
  if (!passesWithoutMutant.has(key)) passesWithoutMutant.set(key, exitCodeOf(command) === 0);
  if (!passesWithoutMutant.get(key)) return `FAILS WITHOUT THE MUTANT: ${key}`;
  const path = join(copy, "src/edge/sql", file);
  const source = readFileSync(path, "utf8");
  writeFileSync(path, source.split(from).join(to));
  try {
    if (exitCodeOf([path]) !== 0) return "DOES NOT LOAD";
    const exitCode = exitCodeOf(command);
    if (exitCode === null) return "TIMED OUT";
    return exitCode === 0 ? "SURVIVED" : "caught";
  } finally {
    writeFileSync(path, source);
  }
}

function exitCodeOf(args: readonly string[]): number | null {
  const { status, error } = spawnSync(process.execPath, args, {
    cwd: copy,
    stdio: "ignore",
    timeout: testsWithinMs,
  });
  return error === undefined ? status : null;
}
