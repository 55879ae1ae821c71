/** Checks that a WAL copy is on a host with an agent and no member, in an allowed jurisdiction. */

import type { Path } from "../decoding/read.ts";
import { quote } from "../decoding/scalar.ts";
import type { Drafts, Violation } from "../draft.ts";
import { lacksAgent } from "../draft.ts";
import { writtenHost } from "../fields/hosts.ts";
import { isDefined } from "./may-serve.ts";

/** The WAL copy shares the members' namespace, since commits wait for it as for a standby. */
export const walCopyName = (dataStore: string) => `${dataStore}-wal`;

export function walCopyViolations(drafts: Drafts): readonly Violation[] {
  const members = drafts.DataStore.flatMap(({ spec }) => spec.members ?? []);
  return drafts.DataStore.flatMap((draft) => {
    const { walCopy, replication, sovereignty } = draft.spec;
    if (walCopy?.region === undefined) return [];
    const violations: Violation[] = [];
    const report = (path: Path, message: string, hint: string) =>
      violations.push({ draft, path: ["spec", ...path], message, hint });
    const regionSpec = drafts.Region.find(({ name }) => name === walCopy.region)?.spec;
    const allowedJurisdictions = (sovereignty?.jurisdictions ?? []).filter(isDefined);
    const jurisdiction = regionSpec?.jurisdiction;
    if (draft.spec.members?.some((member) => writtenHost(member) === writtenHost(walCopy)))
      report(
        ["walCopy", "region"],
        `${quote(walCopy.host ?? walCopy.region)} has a member, which already keeps the newest WAL`,
        "name a region that only votes",
      );
    if (regionSpec && lacksAgent(regionSpec))
      report(
        ["walCopy", "region"],
        `${quote(walCopy.region)} has no agent to run the WAL copy`,
        "give the region an agent, or name another one",
      );
    if (
      jurisdiction !== undefined &&
      allowedJurisdictions.length > 0 &&
      !allowedJurisdictions.includes(jurisdiction)
    )
      violations.push({
        draft,
        path: ["spec", "walCopy", "region"],
        message: `WAL contains row data, and ${quote(walCopy.region)} is in jurisdiction ${quote(jurisdiction)}`,
        hint: `its rows may be in ${allowedJurisdictions.join(", ")} only`,
        related: { draft, path: ["spec", "sovereignty", "jurisdictions"], label: "the limit" },
      });
    if (replication?.kind === "asynchronous")
      report(
        ["walCopy"],
        "no commit waits for the WAL copy with asynchronous replication",
        'remove "walCopy", or make the replication synchronous',
      );
    const name = walCopyName(draft.name ?? "");
    if (members.some((member) => member?.name === name))
      report(
        ["walCopy"],
        `the WAL copy would be named ${quote(name)}, like a member`,
        "give that member another name",
      );
    return violations;
  });
}
