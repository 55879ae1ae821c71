/**
 * What a topology's digest is computed from. The control store keeps each applied topology with its signed digest, and an agent rejects
 * one whose digest it computes differently. So a file must keep its digest in every release, even if a default changes.
 */
import { holdDefaults } from "../../model/traffic/rules.ts";
import type { Draft, Drafts } from "../draft.ts";
import type { KindName, SpecOf } from "../language.ts";

/**
 * The input of the digest: all values including defaults, without comments, layout and the order of keys.
 * Paths stay as written, so that agents on hosts with different directories have the same digest.
 */
export function digestInput(drafts: Drafts): string {
  const filled = { ...drafts, Service: drafts.Service.map(withFormerHoldLimits) };
  const documents = (Object.values(filled) as readonly (readonly Draft<KindName>[])[])
    .flat()
    .map(({ kind, name, spec }) => ({ kind, name, spec: withFormerDefault(withoutNewWords(spec)) }));
  return JSON.stringify(documents, (_key, value: unknown) =>
    value !== null && typeof value === "object" && !Array.isArray(value)
      ? Object.fromEntries(
          Object.entries(value)
            .filter(([key, below]) => below !== null || nullsOfOldDigests.has(key))
            .sort(([a], [b]) => (a < b ? -1 : 1)),
        )
      : value,
  );
}

/**
 * Fields that the digest holds as null if a file lacks them, as in those stored before 0.3.0. Any other field that is absent changes no
 * digest, so a new one with a name from here needs another name.
 */
const nullsOfOldDigests: ReadonlySet<string> = new Set(
  (
    "agent aliases also authorityFile body certificates dnssec email file header http latencyTarget mode name near page passwordFile path " +
    "providers saves secondaries secretFile updates url user value webhookSecretFile zone"
  ).split(" "),
);

/** Removes fields with defaults that were added later, unless the file uses them. */
function withoutNewWords(spec: object): object {
  const added = {
    classes: [],
    levels: { automatic: 0, flags: {}, page: null, steps: [] },
    seeding: { megabytesPerSecondMax: 0 },
  };
  return Object.fromEntries(
    Object.entries(spec).filter(
      ([key, value]) =>
        !Object.hasOwn(added, key) ||
        JSON.stringify(value) !== JSON.stringify(added[key as keyof typeof added]),
    ),
  );
}

/**
 * Before 0.3.0, the default lease profile was `balanced`. So a digest does not tell
 * the two apart; callers that need to must also compare the profile (`StoredTopology.profile`).
 */
function withFormerDefault(spec: object): object {
  return "leaseProfile" in spec && spec.leaseProfile === "fitted"
    ? { ...spec, leaseProfile: "balanced" }
    : spec;
}

/** Before 0.8.0, the hold limits had fixed defaults. */
function withFormerHoldLimits(draft: Draft<"Service">): Draft<"Service"> {
  const { rules } = draft.spec as SpecOf<"Service">;
  const holdMax = rules.holdMax ?? holdDefaults.holdMax;
  const holdMaxCount = rules.holdMaxCount ?? holdDefaults.holdMaxCount;
  return { ...draft, spec: { ...draft.spec, rules: { ...rules, holdMax, holdMaxCount } } };
}
