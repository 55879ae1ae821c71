/** Reports directories that two components share, the only configuration error that could destroy data. */

import type { Path } from "../decoding/read.ts";
import { absolutePath, hostKey } from "../decoding/units.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";
import { draftHosts } from "../draft.ts";
import { writtenHost } from "../fields/hosts.ts";
import type { KindName } from "../language.ts";
import { type Machine, type Machines, machinesOf } from "./machines.ts";

interface DirectoryUse {
  readonly draft: Draft<KindName>;
  readonly path: Path;
  /** Null if all regions are on one machine. */
  readonly machine: Machine | null;
  /** The host in the component's address. Another host name may be another container, with separate directories. */
  readonly host: string;
  readonly folder: string;
}

/**
 * The same path on two hosts is no conflict. A directory inside another one is, since cloning a standby
 * empties its directory.
 */
export function directoryConflicts(drafts: Drafts, baseDir: string): readonly Violation[] {
  const machines = machinesOf(drafts);
  const uses: DirectoryUse[] = [];
  for (const draft of drafts.Topology) {
    const { store } = draft.spec;
    if (store?.kind !== "embedded" || store.path === undefined) continue;
    const folder = absolutePath(baseDir, store.path);
    uses.push({ draft, path: ["spec", "store", "embedded", "path"], machine: null, host: "", folder });
  }
  for (const draft of drafts.DataStore) {
    for (const [index, member] of (draft.spec.members ?? []).entries()) {
      if (member?.dataDir === undefined || member.address?.host === undefined) continue;
      const folder = absolutePath(baseDir, member.dataDir);
      uses.push({
        draft,
        path: ["spec", "members", index, "dataDir"],
        machine: machines.of(writtenHost(member), [member.address.host]),
        host: hostKey(member.address.host),
        folder,
      });
    }
    for (const [index, destination] of (draft.spec.archive?.places ?? []).entries()) {
      const to = destination?.to;
      if (to?.kind !== "folder" || to.path === undefined) continue;
      const host = draft.spec.members?.find((member) => writtenHost(member) === writtenHost(to))?.address
        ?.host;
      if (host === undefined) continue;
      uses.push({
        draft,
        path: ["spec", "archive", "places", index, "to", "folder", "path"],
        machine: machines.of(writtenHost(to), [host]),
        host: hostKey(host),
        folder: absolutePath(baseDir, `${to.path}/${draft.name}`),
      });
    }
    const { walCopy } = draft.spec;
    const walCopyHost = draftHosts(drafts.Region).find(({ name }) => name === writtenHost(walCopy))?.agent
      ?.host;
    if (walCopy?.folder !== undefined && walCopyHost !== undefined)
      uses.push({
        draft,
        path: ["spec", "walCopy", "folder"],
        machine: machines.of(writtenHost(walCopy), [walCopyHost]),
        host: hostKey(walCopyHost),
        folder: absolutePath(baseDir, `${walCopy.folder}/${draft.name}`),
      });
    const backupRoot = draft.spec.backups?.folder;
    const hostName = writtenHost(draft.spec.backups);
    const host = draft.spec.members?.find((member) => writtenHost(member) === hostName)?.address?.host;
    if (backupRoot === undefined || hostName === undefined || host === undefined) continue;
    const folder = absolutePath(baseDir, `${backupRoot}/${draft.name}`);
    uses.push({
      draft,
      path: ["spec", "backups", "folder"],
      machine: machines.of(hostName, [host]),
      host: hostKey(host),
      folder,
    });
  }
  for (const draft of drafts.Edge) {
    const { stateDir, admin } = draft.spec;
    if (stateDir === undefined || admin?.host === undefined) continue;
    const folder = absolutePath(baseDir, stateDir);
    uses.push({
      draft,
      path: ["spec", "stateDir"],
      machine: machines.of(writtenHost(draft.spec), [admin.host]),
      host: hostKey(admin.host),
      folder,
    });
  }
  for (const draft of drafts.Router) {
    const { http, stateDir } = draft.spec.plane ?? {};
    if (stateDir === undefined || http?.host === undefined) continue;
    const folder = absolutePath(baseDir, stateDir);
    uses.push({
      draft,
      path: ["spec", "plane", "haproxy", "stateDir"],
      machine: machines.of(writtenHost(draft.spec), [http.host]),
      host: hostKey(http.host),
      folder,
    });
  }
  const systemViolations = uses.flatMap(({ draft, path, folder }): readonly Violation[] => {
    if (path.at(-1) !== "dataDir" || !systemDirectory.test(folder)) return [];
    const message = `${folder} is a system directory, but PostgreSQL needs a data directory of its own`;
    return [
      {
        draft,
        path,
        message,
        hint: `use a directory below it, such as ${absolutePath(folder, "holdfast/db")}`,
      },
    ];
  });
  const overlapViolations = uses.flatMap((later, index): readonly Violation[] => {
    const first = uses
      .slice(0, index)
      .find((earlier) => canConflict(earlier, later, machines) && overlap(earlier, later));
    if (first === undefined) return [];
    const isSamePath = first.folder === later.folder;
    const hostSuffix = later.machine?.host ? ` on ${later.machine.host}` : "";
    const message = isSamePath
      ? `the directory ${later.folder}${hostSuffix} is used twice`
      : `one of the directories ${later.folder} and ${first.folder}${hostSuffix} contains the other`;
    const hint =
      "each member, each edge and the backups of each data store need a separate directory: copying the primary replaces everything in the member's directory";
    return [
      { draft: later.draft, path: later.path, message, hint, related: { ...first, label: "the first" } },
    ];
  });
  return [...systemViolations, ...overlapViolations];
}

/**
 * System directories of Linux and macOS. Only PostgreSQL's user may enter a data directory, which would break
 * the system.
 */
const systemDirectory =
  /^\/(|bin|boot|dev|etc|home|lib|lib32|lib64|media|mnt|opt|proc|root|run|sbin|srv|sys|tmp|usr|usr\/(bin|lib|local|sbin|share)|var|var\/(cache|lib|log|run|spool|tmp)|Applications|Library|System|Users|Volumes|private)$/;

/**
 * The embedded store is on the same machine as all regions. Edges may use the same directory, since they
 * delete nothing.
 */
function canConflict(earlier: DirectoryUse, later: DirectoryUse, machines: Machines): boolean {
  if (earlier.machine === null || later.machine === null) return later.draft.kind === "DataStore";
  return earlier.host === later.host && machines.isSame(earlier.machine, later.machine);
}

function overlap(a: DirectoryUse, b: DirectoryUse): boolean {
  const isWithin = (inner: string, outer: string) => `${inner}/`.startsWith(`${outer}/`);
  // The state of a member is in a directory beside its data.
  const directoriesOf = ({ path, folder }: DirectoryUse) =>
    path.at(-1) === "dataDir" ? [folder, `${folder}.holdfast`] : [folder];
  return directoriesOf(a).some((one) =>
    directoriesOf(b).some((other) => isWithin(one, other) || isWithin(other, one)),
  );
}
