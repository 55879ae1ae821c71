/** Checks that no two services claim the same requests. */
import { quote } from "../decoding/scalar.ts";
import type { Drafts, Violation } from "../draft.ts";
import { assembleRoute } from "../fields/routes.ts";

export function routeViolations({ Service }: Drafts): readonly Violation[] {
  const claimed = new Map<string, Pick<Violation, "draft" | "path">>();
  return Service.flatMap((draft) =>
    (draft.spec.routes ?? []).flatMap((route, index) => {
      if (route?.path === undefined || route.host === undefined) return [];
      const { host = "", prefix } = assembleRoute({ host: route.host, path: route.path });
      const key = `${host}${prefix || "/"}`;
      const location = { draft, path: ["spec", "routes", index] };
      const first = claimed.get(key) ?? location;
      claimed.set(key, first);
      if (first.draft === draft) return [];
      const message = `the route ${quote(key)} already belongs to ${quote(first.draft.name ?? "another service")}`;
      const hint = "give one of the services another host, or a longer path";
      return [{ ...location, message, hint, related: { ...first, label: "the other route" } }];
    }),
  );
}
