/** Types for documents as far as they could be decoded, and for problems between them. */

import type { SourceSpan } from "./decoding/problem.ts";
import type { Path } from "./decoding/read.ts";
import type { PartiallyDecoded } from "./decoding/shape.ts";
import type { KindName, SpecOf } from "./language.ts";

/** One document, as far as it could be decoded. */
export interface Draft<K extends KindName> {
  readonly kind: K;
  /** Undefined if the document has no readable name. */
  readonly name: string | undefined;
  readonly spec: PartiallyDecoded<SpecOf<K>>;
  readonly at: (path: Path) => SourceSpan;
}

export type Drafts = { readonly [K in KindName]: readonly Draft<K>[] };

export interface Violation {
  readonly draft: Draft<KindName>;
  readonly path: Path;
  readonly message: string;
  readonly hint: string;
  /** A second location that explains the violation, such as the first use of a duplicate name. */
  readonly related?: { readonly draft: Draft<KindName>; readonly path: Path; readonly label: string };
}

/** See `warnings.ts`. */
export interface DraftWarning extends Violation {
  readonly severity: "error" | "warning";
  /** Warnings with the same text here have one cause, and are reported once, at the first location. */
  readonly cause: string;
}

/** The hosts of all regions, as far as they could be read. `path` leads to the object with the field `agent`. */
export function draftHosts(regions: Drafts["Region"]) {
  return regions.flatMap((draft) => {
    const { hosts, agent } = draft.spec;
    const listed = hosts ?? (agent === null ? [] : [{ name: draft.name, zone: draft.name, agent }]);
    return listed.map((host, index) => {
      const path: Path = hosts ? ["spec", "hosts", index] : ["spec"];
      return { draft, path, name: host?.name, zone: host?.zone, agent: host?.agent };
    });
  });
}

export function lacksAgent({ agent, hosts }: Draft<"Region">["spec"]): boolean {
  return agent === null && hosts === null;
}
