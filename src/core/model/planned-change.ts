/** What a planned change of primary costs besides a pause. */
import { memberDiagnostics } from "./remark.ts";
import type { DataStoreView } from "./status.ts";

/** Sentences; empty: nothing is lost. */
export function lostByChange({ primary, members }: DataStoreView): readonly string[] {
  const leader = members.find(({ name }) => name === primary?.member);
  return leader
    ? memberDiagnostics(leader).flatMap(({ params, text }) => (params.isLostByChange ? [text] : []))
    : [];
}
