/** Reports directories with two users, the one mistake in a file that could cost data. */

import type { Path } from "../decoding/read.ts";
import { absolutePath, hostKey } from "../decoding/units.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";
import { draftHosts } from "../draft.ts";
import { writtenHost } from "../fields/hosts.ts";
import type { KindName } from "../language.ts";
import { type Machine, type Machines, machinesOf } from "./machines.ts";

interface Folder {
  readonly draft: Draft<KindName>;
  readonly path: Path;
  /** Null if all regions are on one machine. */
  readonly machine: Machine | null;
  /** Host of the address beside it. Another host name may be another container, with separate directories. */
  readonly host: string;
  readonly folder: string;
}

/**
 * The same path on two hosts is no conflict. A directory inside another one is, since cloning a standby
 * empties its directory.
 */
export function directoryConflicts(drafts: Drafts, baseDir: string): readonly Violation[] {
  const machines = machinesOf(drafts);
  const all: Folder[] = [];
  for (const draft of drafts.Topology) {
    const { store } = draft.spec;
    if (store?.kind !== "embedded" || store.path === undefined) continue;
    const folder = absolutePath(baseDir, store.path);
    all.push({ draft, path: ["spec", "store", "embedded", "path"], machine: null, host: "", folder });
  }
  for (const draft of drafts.DataStore) {
    for (const [index, member] of (draft.spec.members ?? []).entries()) {
      if (member?.dataDir === undefined || member.address?.host === undefined) continue;
      const folder = absolutePath(baseDir, member.dataDir);
      all.push({
        draft,
        path: ["spec", "members", index, "dataDir"],
        machine: machines.of(writtenHost(member), [member.address.host]),
        host: hostKey(member.address.host),
        folder,
      });
    }
    for (const [index, place] of (draft.spec.archive?.places ?? []).entries()) {
      const to = place?.to;
      if (to?.kind !== "folder" || to.path === undefined) continue;
      const host = draft.spec.members?.find((member) => writtenHost(member) === writtenHost(to))?.address
        ?.host;
      if (host === undefined) continue;
      all.push({
        draft,
        path: ["spec", "archive", "places", index, "to", "folder", "path"],
        machine: machines.of(writtenHost(to), [host]),
        host: hostKey(host),
        folder: absolutePath(baseDir, `${to.path}/${draft.name}`),
      });
    }
    const { walCopy } = draft.spec;
    const keeper = draftHosts(drafts.Region).find(({ name }) => name === writtenHost(walCopy))?.agent?.host;
    if (walCopy?.folder !== undefined && keeper !== undefined)
      all.push({
        draft,
        path: ["spec", "walCopy", "folder"],
        machine: machines.of(writtenHost(walCopy), [keeper]),
        host: hostKey(keeper),
        folder: absolutePath(baseDir, `${walCopy.folder}/${draft.name}`),
      });
    const below = draft.spec.backups?.folder;
    const hostName = writtenHost(draft.spec.backups);
    const host = draft.spec.members?.find((member) => writtenHost(member) === hostName)?.address?.host;
    if (below === undefined || hostName === undefined || host === undefined) continue;
    const folder = absolutePath(baseDir, `${below}/${draft.name}`);
    all.push({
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
    all.push({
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
    all.push({
      draft,
      path: ["spec", "plane", "haproxy", "stateDir"],
      machine: machines.of(writtenHost(draft.spec), [http.host]),
      host: hostKey(http.host),
      folder,
    });
  }
  const ofTheSystem = all.flatMap(({ draft, path, folder }): readonly Violation[] => {
    if (path.at(-1) !== "dataDir" || !systemFolder.test(folder)) return [];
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
  const shared = all.flatMap((later, index): readonly Violation[] => {
    const first = all
      .slice(0, index)
      .find((earlier) => meet(earlier, later, machines) && overlap(earlier, later));
    if (first === undefined) return [];
    const same = first.folder === later.folder;
    const on = later.machine?.host ? ` on ${later.machine.host}` : "";
    const message = same
      ? `the directory ${later.folder}${on} is used twice`
      : `one of the directories ${later.folder} and ${first.folder}${on} contains the other`;
    const hint =
      "each member, each edge and the backups of each data store need a separate directory: copying the primary replaces everything in the member's directory";
    return [{ draft: later.draft, path: later.path, message, hint, first: { ...first, label: "the first" } }];
  });
  return [...ofTheSystem, ...shared];
}

/**
 * System directories of Linux and macOS. Only PostgreSQL's user may enter a data directory, which would break
 * the system.
 */
const systemFolder =
  /^\/(|bin|boot|dev|etc|home|lib|lib32|lib64|media|mnt|opt|proc|root|run|sbin|srv|sys|tmp|usr|usr\/(bin|lib|local|sbin|share)|var|var\/(cache|lib|log|run|spool|tmp)|Applications|Library|System|Users|Volumes|private)$/;

/**
 * The embedded store is on the same machine as all regions. Edges may use the same directory, since they
 * delete nothing.
 */
function meet(earlier: Folder, later: Folder, machines: Machines): boolean {
  if (earlier.machine === null || later.machine === null) return later.draft.kind === "DataStore";
  return earlier.host === later.host && machines.isSame(earlier.machine, later.machine);
}

function overlap(a: Folder, b: Folder): boolean {
  const isWithin = (inner: string, outer: string) => `${inner}/`.startsWith(`${outer}/`);
  // The state of a member is in a directory beside its data.
  const ownOf = ({ path, folder }: Folder) =>
    path.at(-1) === "dataDir" ? [folder, `${folder}.holdfast`] : [folder];
  return ownOf(a).some((one) => ownOf(b).some((other) => isWithin(one, other) || isWithin(other, one)));
}
