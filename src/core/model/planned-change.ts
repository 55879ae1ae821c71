/** Lists what a switchover would lose, such as logical replication slots. */
import { memberDiagnostics } from "./member-diagnostic.ts";
import type { DataStoreView } from "./status.ts";

/** Describes in sentences what a change of primary would lose. The list is empty if nothing is lost. */
export function lostBySwitchover({ primary, members }: DataStoreView): readonly string[] {
  const primaryMember = members.find(({ name }) => name === primary?.member);
  return primaryMember
    ? memberDiagnostics(primaryMember).flatMap(({ params, text }) => (params.isLostByChange ? [text] : []))
    : [];
}
