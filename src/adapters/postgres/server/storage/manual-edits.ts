/**
 * Finds manual edits of a member's configuration files, and saves them before Holdfast replaces those files.
 *
 * A generated file ends with the member's name and a checksum of each line. So it shows its own edits, whatever the topology
 * says by now, and a file that a clone or a rewind brought from another member is not mistaken for an edit.
 */
import { createHash } from "node:crypto";
import { readFile, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { textNoFollow } from "../../../../host/files/no-follow.ts";
import type { OsUser } from "../os-user.ts";
import { makePrivateDirectory, writeDurable } from "./durable-file.ts";

/** Written by ALTER SYSTEM, and read last. */
export const autoConfFile = "postgresql.auto.conf";
const fileNames = ["postgresql.conf", autoConfFile, "pg_hba.conf", "pg_ident.conf"];

/** Name in the data directory -> text. */
export type Files = Readonly<Record<string, string>>;

export interface MemberPaths {
  readonly member: string;
  readonly dataDir: string;
  readonly stateDir: string;
  readonly account: OsUser;
}

const checksumsPrefix = (member: string) => `# Line checksums of ${member}: `;
const removalNote = "(a generated line was removed)";
const orderNote = "(generated lines were reordered)";

export function withChecksums(member: string, text: string): string {
  return `${text}${checksumsPrefix(member)}${linesOf(text).map(checksumOf).join(" ")}\n`;
}

/** Whether `text` is that of a file that `withChecksums` marked for this member. */
export const isGenerated = (member: string, text: string) => text.includes(checksumsPrefix(member));

/** Maps each edited file to its added or changed lines. */
export async function findEdits({ member, dataDir }: MemberPaths): Promise<ReadonlyMap<string, string[]>> {
  const prefix = checksumsPrefix(member);
  const files = await Promise.all(
    fileNames.map(async (name) => {
      const text = await readText(join(dataDir, name));
      const checksums = text.split(prefix)[1]?.split("\n")[0]?.trim().split(" ");
      return { name, text, checksums };
    }),
  );
  const edits = new Map<string, string[]>();
  // A restore replaces the other two generated files.
  if (!files.some(({ name, checksums }) => checksums && name !== "pg_ident.conf")) return edits;
  for (const { name, text, checksums } of files) {
    // Versions before 0.6 wrote no checksums.
    if (!checksums && text.startsWith("# Written by Holdfast")) continue;
    const lines = linesOf(text);
    const added = lines.filter((line) => !checksums?.includes(checksumOf(line)));
    if (added.length > 0) edits.set(name, added);
    else if (lines.length < (checksums?.length ?? 0)) edits.set(name, [removalNote]);
    // The first access rule that matches decides.
    else if (lines.some((line, at) => checksumOf(line) !== checksums?.[at])) edits.set(name, [orderNote]);
  }
  return edits;
}

/**
 * Saves the edits that writing `replacements` would drop, or else all edits. It never rejects, because a full disk must not
 * prevent a start.
 */
export async function saveEdits(paths: MemberPaths, replacements?: Files): Promise<void> {
  for (const [name, lines] of await findEdits(paths)) {
    if (replacements && !(name in replacements)) continue;
    const dropped = missingFrom(replacements?.[name] ?? "", lines);
    if (dropped.length === 0) continue;
    const file = savedFile(paths, name);
    const all = new Set([...linesOf(await readText(file)), ...dropped]);
    await makePrivateDirectory(dirname(file), paths.account)
      .then(() => writeDurable(file, `${[...all].join("\n")}\n`, paths.account))
      .catch(() => undefined);
  }
}

/** Maps the name of each file that lost edits to the path of the saved lines. It removes those that the topology has taken over. */
export async function reviewSavedEdits(paths: MemberPaths): Promise<ReadonlyMap<string, string>> {
  const saved = new Map<string, string>();
  for (const name of fileNames) {
    const file = savedFile(paths, name);
    const lines = linesOf(await readText(file));
    if (lines.length === 0) continue;
    const text = await readText(join(paths.dataDir, name === autoConfFile ? "postgresql.conf" : name));
    const generated = linesOf(text).filter((line) => text.includes(checksumOf(line)));
    if (missingFrom(generated.join("\n"), lines).length > 0) saved.set(name, file);
    else await rm(file, { force: true });
  }
  return saved;
}

const savedFile = ({ stateDir }: MemberPaths, name: string) => join(stateDir, "dropped-edits", name);
const readText = (path: string) => readFile(path, textNoFollow).catch(() => "");
const checksumOf = (line: string) => createHash("sha256").update(line).digest("hex").slice(0, 8);

function linesOf(text: string): string[] {
  return text
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line !== "" && !line.startsWith("#"));
}

/** Ignores differences in spacing and quoting, and trailing comments. */
function missingFrom(text: string, lines: readonly string[]): readonly string[] {
  const normalize = (line: string) => line.replace(/\s#[^'"]*$|[\s'"=]/g, "");
  // The generated list of libraries also has Holdfast's own.
  const partsOf = (line: string) =>
    normalize(line)
      .match(/^shared_preload_libraries(.*)/)?.[1]
      ?.split(",") ?? [normalize(line)];
  const present = new Set(linesOf(text).flatMap(partsOf));
  return lines.filter((line) => !partsOf(line).every((part) => present.has(part)));
}
