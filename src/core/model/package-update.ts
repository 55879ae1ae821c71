/** How members report that a package update has replaced their binaries, and how the restarts that agents request for them are recognized. */
import type { MemberReport, RequestRecord } from "./record.ts";

export const replacedProgramsKey = "replaced-programs";

/** `installing`: files changed a moment ago. `unusable`: PostgreSQL would not start with the installed files. */
export type UpdateState = "installing" | "installed" | "unusable";

/** Returns an `UpdateState`, possibly one from a later release, or undefined if the member runs the installed files. */
export function updateStateOf(report: Pick<MemberReport, "remarks"> | undefined): string | undefined {
  return report?.remarks?.find(({ key }) => key === replacedProgramsKey)?.code;
}

export const updateRestartPrefix = "package-update-";

export function isUpdateRestart({ kind, id }: RequestRecord): boolean {
  return kind === "restart" && id.startsWith(updateRestartPrefix);
}
