/** Finds the settings that would fail in PostgreSQL's sandbox, by the paths in their text. */
import { statSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { homeOf, readAccounts } from "../../../../host/accounts.ts";
import { textIn } from "../../../../host/files/best-effort.ts";
import { hasSandbox, resolveLinks } from "../process/landlock.ts";
import { readSandboxPolicy, type SandboxPolicy } from "../process/sandbox.ts";
import type { Settings } from "../settings/settings.ts";
import { tablespacesRoot } from "../storage/tablespaces.ts";

export const sandboxGuide = "docs/reference/hosts.md#postgresqls-sandbox";

interface Use {
  readonly setting: string;
  readonly path: string;
  readonly isWritten: boolean;
}

/** For the agent. It opens none of the paths, because one may be on a mount that hangs. */
export function findSandboxConflicts(dataDir: string, settings: Settings): readonly string[] {
  try {
    const policy = readSandboxPolicy();
    const conflicts = policy ? conflictsOf(policy, dataDir, usesIn(settings, dataDir)) : [];
    return conflicts.length > 0 && hasSandbox()
      ? conflicts.map((text) => `${text}: see ${sandboxGuide}`)
      : [];
  } catch (error) {
    // PostgreSQL would not start with an invalid policy.
    return [(error as Error).message];
  }
}

/** For a policy that is not active yet. Also follows links, and reads the scripts that the settings name. */
export function predictSandboxConflicts(
  policy: SandboxPolicy,
  dataDir: string,
  settings: Settings,
): readonly string[] {
  const uses = usesIn(settings, dataDir)
    .flatMap((use) => [use, ...usesIn({ [`${use.setting} (in ${use.path})`]: scriptAt(use.path) }, dataDir)])
    .map((use) => ({ ...use, path: resolveLinks(use.path) }));
  return conflictsOf(policy, dataDir, uses);
}

const scriptMaxBytes = 100_000;

/** Without comments. Empty if the path is not a script. */
function scriptAt(path: string): string {
  try {
    const stats = statSync(path);
    const text = stats.isFile() && stats.size <= scriptMaxBytes ? textIn(path) : "";
    return text.startsWith("#!") || path.endsWith(".sh") ? text.replace(/(^|\s)#.*/g, "") : "";
  } catch {
    return "";
  }
}

/** An optional redirection, and a word that begins with `/`, `../` or `~user/`. */
const pathPattern =
  /(>\s*["']?|\btee (?:-a )?)?(?<=^|[\s"'=<>|;&(,]|file:\/\/)((?:~[\w-]+|\.\.)?\/[^\s"'<>|;&(),]*)/g;

function usesIn(settings: Settings, dataDir: string): readonly Use[] {
  return Object.entries(settings).flatMap(([setting, value]) =>
    [...value.matchAll(pathPattern)].flatMap(([, redirection, word = ""]) => {
      // The shell may complete it to the data directory.
      if (word.includes("$") && dataDir.startsWith(word.slice(0, word.indexOf("$")))) return [];
      const path = resolve(dataDir, expandHome(word), setting === "log_directory" ? "*" : "");
      const isWritten =
        redirection !== undefined ||
        ["log_directory", "external_pid_file"].includes(setting) ||
        (setting.startsWith("archive_command") && /%f|\.log$/.test(word));
      return { setting, path, isWritten };
    }),
  );
}

function expandHome(word: string): string {
  return word.replace(
    /^~([\w-]+)/,
    (text, user) => homeOf(readAccounts().find(({ name }) => name === user)?.uid ?? -1) ?? text,
  );
}

const contains = (parent: string, path: string) => join(path, "/").startsWith(join(parent, "/"));
const withTargets = (paths: readonly string[]) => [...paths, ...paths.map(resolveLinks)];

/** Mirrors the rules of `hostSandbox`. */
function conflictsOf(policy: SandboxPolicy, dataDir: string, uses: readonly Use[]): readonly string[] {
  if (uses.length === 0) return [];
  const state = `${dataDir}.holdfast`;
  const memberPaths = withTargets([dataDir, join(state, "socket"), tablespacesRoot(state)]);
  const writable = ["/", ...memberPaths, ...policy.writable];
  const readable = [...writable, ...withTargets([state])];
  const hidden = withTargets(policy.hidden);
  const unwritable = [...hidden, ...withTargets([...policy.readOnly, state])];
  const conflicts = uses.flatMap(({ setting, path: given, isWritten }) => {
    // In a container, /etc/holdfast is a link into the volume.
    const path = given.replace(/^\/etc\/holdfast(?=\/)/, (link) => resolveLinks(link));
    const [roots, denies, excluded] = isWritten
      ? [writable, preventsWriting, unwritable]
      : [readable, contains, hidden];
    const isAllowed = roots.some(
      (root) => contains(root, path) && !excluded.some((one) => contains(root, one) && denies(one, path)),
    );
    return isAllowed
      ? []
      : `the setting ${setting} uses ${given}, which PostgreSQL cannot ${isWritten ? "create" : "open"} in its sandbox`;
  });
  return [...new Set(conflicts)];
}

/** The parents of an excluded path allow neither new files, such as a rotated log, nor changes to dot files. */
function preventsWriting(excluded: string, path: string): boolean {
  const branch = relative(excluded, path).replace(/^(\.\.\/)+/, "");
  return contains(excluded, path) || contains(dirname(path), excluded) || branch.startsWith(".");
}
