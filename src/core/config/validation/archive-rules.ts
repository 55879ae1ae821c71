/**
 * Checks archive destinations for mistakes between fields, and for jurisdictions that the rows may not be in.
 */

import type { Path } from "../decoding/read.ts";
import { quote } from "../decoding/scalar.ts";
import type { Drafts, Violation } from "../draft.ts";
import { isDefined } from "./may-serve.ts";

export function archiveViolations(drafts: Drafts): readonly Violation[] {
  return drafts.DataStore.flatMap((draft) => {
    const limits = (draft.spec.sovereignty?.jurisdictions ?? []).filter(isDefined);
    const members = (draft.spec.members ?? []).map((member) => member?.region);
    const places = draft.spec.archive?.places ?? [];
    return places.flatMap((place, index): readonly Violation[] => {
      const at: Path = ["spec", "archive", "places", index];
      const found: Violation[] = [];
      if (place?.name !== undefined && places.findIndex((one) => one?.name === place.name) < index)
        found.push({
          draft,
          path: [...at, "name"],
          message: `there are two archive destinations named ${quote(place.name)}`,
          hint: "give each destination a name of its own",
        });
      const to = place?.to;
      if (to === undefined) return found;
      const region = to.kind === "folder" ? to.region : undefined;
      const jurisdiction =
        to.kind === "s3"
          ? to.jurisdiction
          : drafts.Region.find(({ name }) => name !== undefined && name === region)?.spec.jurisdiction;
      if (region !== undefined && !members.includes(region) && !members.includes(undefined))
        found.push({
          draft,
          path: [...at, "to", "folder", "region"],
          message: `the directory is in ${quote(region)}, but the data store has no member there`,
          hint: `an agent archives from the member on its own host: choose one of ${[...new Set(members)].join(", ")}`,
        });
      if (jurisdiction !== undefined && limits.length > 0 && !limits.includes(jurisdiction))
        found.push({
          draft,
          path: [...at, "to", ...(to.kind === "s3" ? ["s3", "jurisdiction"] : ["folder", "region"])],
          message: `the archive destination ${quote(place?.name ?? String(index))} is in jurisdiction ${quote(jurisdiction)}`,
          hint: `its rows may be in ${limits.join(", ")} only`,
          first: { draft, path: ["spec", "sovereignty", "jurisdictions"], label: "the limit" },
        });
      return found;
    });
  });
}
