/** Checks where the newest WAL may be kept: in a region that has an agent and no member, and where the rows may be. */

import type { Path } from "../decoding/read.ts";
import { quote } from "../decoding/scalar.ts";
import type { Drafts, Violation } from "../draft.ts";
import { lacksAgent } from "../draft.ts";
import { writtenHost } from "../fields/hosts.ts";
import { isDefined } from "./may-serve.ts";

/** Like the name of a member, since commits wait for it as for one. */
export const walCopyName = (dataStore: string) => `${dataStore}-wal`;

export function walCopyViolations(drafts: Drafts): readonly Violation[] {
  const members = drafts.DataStore.flatMap(({ spec }) => spec.members ?? []);
  return drafts.DataStore.flatMap((draft) => {
    const { walCopy, replication, sovereignty } = draft.spec;
    if (walCopy?.region === undefined) return [];
    const found: Violation[] = [];
    const tell = (path: Path, message: string, hint: string) =>
      found.push({ draft, path: ["spec", ...path], message, hint });
    const at = drafts.Region.find(({ name }) => name === walCopy.region)?.spec;
    const limits = (sovereignty?.jurisdictions ?? []).filter(isDefined);
    const jurisdiction = at?.jurisdiction;
    if (draft.spec.members?.some((member) => writtenHost(member) === writtenHost(walCopy)))
      tell(
        ["walCopy", "region"],
        `${quote(walCopy.host ?? walCopy.region)} has a member, which already keeps the newest WAL`,
        "name a region that only votes",
      );
    if (at && lacksAgent(at))
      tell(
        ["walCopy", "region"],
        `${quote(walCopy.region)} has no agent to run the WAL copy`,
        "give the region an agent, or name another one",
      );
    if (jurisdiction !== undefined && limits.length > 0 && !limits.includes(jurisdiction))
      found.push({
        draft,
        path: ["spec", "walCopy", "region"],
        message: `WAL contains row data, and ${quote(walCopy.region)} is in jurisdiction ${quote(jurisdiction)}`,
        hint: `its rows may be in ${limits.join(", ")} only`,
        first: { draft, path: ["spec", "sovereignty", "jurisdictions"], label: "the limit" },
      });
    if (replication?.kind === "asynchronous")
      tell(
        ["walCopy"],
        "no commit waits for the WAL copy with asynchronous replication",
        'remove "walCopy", or make the replication synchronous',
      );
    const name = walCopyName(draft.name ?? "");
    if (members.some((member) => member?.name === name))
      tell(
        ["walCopy"],
        `the WAL copy would be named ${quote(name)}, like a member`,
        "give that member another name",
      );
    return found;
  });
}
