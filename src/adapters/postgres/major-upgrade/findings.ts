/** Builds the findings of the checks before a major upgrade. */
import type { Finding, upgradeRisks } from "../../../core/model/database/major-upgrade.ts";

export const obstacle = (code: string, text: string): Finding => ({ kind: "obstacle", code, text });
export const risk = (code: (typeof upgradeRisks)[number], text: string): Finding => ({
  kind: "risk",
  code,
  text,
});
export const note = (code: string, text: string): Finding => ({ kind: "note", code, text });

/** Operators act on each name, but the findings of all members share one record of the control store. */
const namesMax = 50;

/** One finding about all `names`, if there are any. */
export function findingAbout(names: Iterable<string>, create: (list: string) => Finding): readonly Finding[] {
  const unique = [...new Set(names)];
  const rest = unique.length > namesMax ? ` and ${unique.length - namesMax} more` : "";
  return unique.length === 0 ? [] : [create(unique.slice(0, namesMax).join(", ") + rest)];
}
