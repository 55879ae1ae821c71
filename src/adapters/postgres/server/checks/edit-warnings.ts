/** Warns about manual edits of configuration files: those that will be dropped, those that were, and those without any effect. */
import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import type { SpanMs } from "../../../../core/model/time.ts";
import { adoptionFile, readAdoption } from "../storage/adoption.ts";
import { autoConfFile, findEdits, type MemberPaths, reviewSavedEdits } from "../storage/manual-edits.ts";

/** An edit of an unused file may be meant for `holdfast release`, so its warning expires. */
const unusedWarnsForMs: SpanMs = 3_600_000;

/** `isAlterSystemReported`: another warning already names the settings of ALTER SYSTEM, as it does after a reload. */
export async function editWarnings(
  paths: MemberPaths,
  store: string,
  isAlterSystemReported: boolean,
): Promise<readonly string[]> {
  const { member, stateDir } = paths;
  const adviceFor = (file: string) =>
    file.endsWith("pg_ident.conf")
      ? "user name maps cannot be configured, so use passwords"
      : `make the change in DataStore/${store} spec.${file.endsWith("pg_hba.conf") ? "hba" : "settings"}`;
  const titleOf = (name: string) =>
    name === autoConfFile ? "a change by ALTER SYSTEM" : `a manual edit of ${name}`;
  const edited = [...(await findEdits(paths)).keys()];
  return [
    ...edited
      .filter((name) => !(name === autoConfFile && isAlterSystemReported))
      .map((name) => `${member} has ${titleOf(name)}, which Holdfast will overwrite: ${adviceFor(name)}`),
    ...[...(await reviewSavedEdits(paths))].map(
      ([name, file]) =>
        `${member} has dropped ${titleOf(name)}, and saved it in ${file}: ${adviceFor(name)}, or delete that file`,
    ),
    ...(await editedFormerFiles(stateDir).catch(() => [])).map(
      (file) => `${file} was edited, but ${member} has not read it since its adoption: ${adviceFor(file)}`,
    ),
  ];
}

/** Debian keeps a cluster's configuration in /etc, where it stays after the adoption. */
async function editedFormerFiles(stateDir: string): Promise<readonly string[]> {
  const adoption = readAdoption(stateDir);
  if (adoption?.phase !== "adopted" || adoption.former.kind !== "debian") return [];
  const { configDir } = adoption.former;
  const since = Math.max((await stat(join(stateDir, adoptionFile))).mtimeMs, Date.now() - unusedWarnsForMs);
  const edited: string[] = [];
  for (const name of await readdir(configDir, { recursive: true })) {
    const file = join(configDir, name);
    if (name.endsWith(".conf") && since < (await stat(file)).mtimeMs) edited.push(file);
  }
  return edited;
}
