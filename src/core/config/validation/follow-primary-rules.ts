/** Checks the singletons, role-change hooks, following state and TCP routes of each data store. */
import type { Path } from "../decoding/read.ts";
import { quote } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";

/** Each command adds an entry to the agent's record, which every agent reads with each heartbeat. */
const commandsMax = 8;

export function followPrimaryViolations({ DataStore }: Drafts): readonly Violation[] {
  const singletons = DataStore.flatMap((draft) =>
    (draft.spec.singletons ?? []).map((entry, index) =>
      locatedName(draft, ["singletons", index, "run"], entry?.run),
    ),
  );
  return [
    ...duplicateViolations(singletons, "list it once, under one data store: it would run twice"),
    ...DataStore.flatMap((draft) => [
      ...duplicateViolations(
        [
          ...(draft.spec.onRoleChange ?? []).map((name, index) =>
            locatedName(draft, ["onRoleChange", index], name),
          ),
          ...(draft.spec.followingState ?? []).map((entry, index) =>
            locatedName(draft, ["followingState", index, "run"], entry?.run),
          ),
        ],
        "remove one of the two",
      ),
      ...duplicateViolations(
        (draft.spec.tcpRoutes ?? []).map((entry, index) =>
          locatedName(draft, ["tcpRoutes", index, "name"], entry?.name),
        ),
        "give each route its own name",
      ),
      ...commandCountViolations(draft),
      ...rejoinViolations(draft),
      ...activeActiveConflicts(draft),
      ...tcpRouteViolations(draft),
    ]),
  ];
}

function locatedName(draft: Draft<"DataStore">, path: Path, name: string | undefined) {
  return { draft, path: ["spec", ...path], name };
}

function duplicateViolations(
  entries: readonly ReturnType<typeof locatedName>[],
  hint: string,
): readonly Violation[] {
  return entries.flatMap((entry) => {
    const first = entries.find(({ name }) => name === entry.name);
    if (entry.name === undefined || first === undefined || first === entry) return [];
    const message = `${quote(entry.name)} is listed twice`;
    return [{ ...entry, message, hint, related: { ...first, label: "first listed here" } }];
  });
}

function commandCountViolations(draft: Draft<"DataStore">): readonly Violation[] {
  return (["singletons", "onRoleChange", "followingState"] as const)
    .filter((field) => commandsMax < (draft.spec[field]?.length ?? 0))
    .map((field) => ({
      draft,
      path: ["spec", field],
      message: `${field} has more than ${commandsMax} commands`,
      hint: "start several programs from one script",
    }));
}

function rejoinViolations(draft: Draft<"DataStore">): readonly Violation[] {
  return (draft.spec.followingState ?? []).flatMap((entry, index) => {
    const { rejoinEvery, maxLag, replicatesItself } = entry ?? {};
    const path = ["spec", "followingState", index, "rejoinEvery"];
    if (!rejoinEvery) return [];
    if (replicatesItself)
      return [
        {
          draft,
          path,
          message: "state that replicates itself gets no rejoin",
          hint: "remove rejoinEvery or replicatesItself",
        },
      ];
    if (!maxLag || 2 * rejoinEvery <= maxLag) return [];
    return [
      {
        draft,
        path,
        message: "the copies would often be more than maxLag behind",
        hint: "set maxLag to at least twice rejoinEvery",
      },
    ];
  });
}

function activeActiveConflicts(draft: Draft<"DataStore">): readonly Violation[] {
  if (draft.spec.writes !== "everywhere") return [];
  return (["singletons", "onRoleChange", "followingState", "tcpRoutes"] as const)
    .filter((field) => draft.spec[field]?.length)
    .map((field) => ({
      draft,
      path: ["spec", field],
      message: `${field} needs one primary to follow, and this data store has one in every region`,
      hint: `move ${field} to a data store without "writes: everywhere"`,
      related: { draft, path: ["spec", "writes"], label: "active-active" },
    }));
}

function tcpRouteViolations(draft: Draft<"DataStore">): readonly Violation[] {
  const regions = new Set(
    (draft.spec.members ?? []).flatMap((entry) => (entry?.promotable === false ? [] : (entry?.region ?? []))),
  );
  return (draft.spec.tcpRoutes ?? []).flatMap((route, index) => {
    const { listen, targets, memberTargets } = route ?? {};
    const violations: Violation[] = [];
    const missing = targets ? [...regions].filter((region) => !Object.hasOwn(targets, region)) : [];
    if (missing.length > 0)
      violations.push({
        draft,
        path: ["spec", "tcpRoutes", index, "targets"],
        message: `the route has no target in ${missing.join(" and ")}, where the primary can be`,
        hint: `add the address of the server there, such as "${missing[0]}: 10.2.0.6:6379"`,
      });
    const members = (draft.spec.members ?? []).flatMap((entry) => entry?.name ?? []);
    for (const member of Object.keys(memberTargets ?? {}).filter((entry) => !members.includes(entry)))
      violations.push({
        draft,
        path: ["spec", "tcpRoutes", index, "memberTargets", member],
        message: `${quote(member)} is not a member of this data store`,
        hint: `its members are ${members.join(", ")}`,
      });
    if (listen && Object.keys(listen).length === 0)
      violations.push({
        draft,
        path: ["spec", "tcpRoutes", index, "listen"],
        message: "no edge listens for this route",
        hint: 'name an edge and an address, such as "edge-west: 10.1.0.8:6380"',
      });
    return violations;
  });
}
