/** Finds TCP routes that would not follow the primary inside a region. */
import { describeNames } from "../../model/primitives/describe.ts";
import type { Draft, DraftWarning } from "../draft.ts";

/** Without a hook, one server may well serve a whole region. With one, each member's host has its own. */
export function tcpRouteWarnings(draft: Draft<"DataStore">): readonly DraftWarning[] {
  const { tcpRoutes, onRoleChange, followingState, members = [] } = draft.spec;
  if (!onRoleChange?.length && !followingState?.length) return [];
  return (tcpRoutes ?? []).flatMap((route, index) => {
    const unlisted = members.flatMap((member) =>
      member?.name && member.promotable !== false && !route?.memberTargets?.[member.name]
        ? [{ name: member.name, region: member.region ?? "" }]
        : [],
    );
    return [...Map.groupBy(unlisted, ({ region }) => region)].flatMap(([region, sharing]): DraftWarning[] => {
      if (sharing.length < 2) return [];
      const names = describeNames(sharing.map(({ name }) => name));
      const message = `${names} share the target of ${region}, so the route would not follow a failover between them`;
      const hint = `name the server beside each further member, such as "memberTargets: { ${sharing[1]?.name}: 10.1.1.6:6379 }"`;
      const path = ["spec", "tcpRoutes", index, "targets"];
      return [{ severity: "warning", cause: `target ${route?.name} ${region}`, draft, path, message, hint }];
    });
  });
}
