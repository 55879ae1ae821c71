/** Checks that a `primary-only` service has one primary to follow, and an endpoint wherever that can be. */
import { hostOfUrl } from "../../model/traffic/instances.ts";
import { quote } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";

export function primaryOnlyViolations(drafts: Drafts): readonly Violation[] {
  const services = drafts.Service.filter(({ spec }) => spec.balance?.regions === "primary-only");
  return [
    ...services.flatMap((draft) => serviceViolations(drafts, draft)),
    ...drafts.DataStore.flatMap((draft) =>
      (draft.spec.singletons ?? []).flatMap((singleton, index) => {
        const service = drafts.Service.find(({ name }) => name !== undefined && name === singleton?.serves);
        if (!service || (services.includes(service) && service.spec.dataStores?.[0] === draft.name))
          return [];
        return {
          draft,
          path: ["spec", "singletons", index, "serves"],
          message: `${quote(service.name ?? "")} would get requests where this singleton does not run`,
          hint: `give that service "balance: { regions: primary-only }", and list ${draft.name} first in its dataStores`,
        };
      }),
    ),
  ];
}

function serviceViolations(drafts: Drafts, draft: Draft<"Service">): readonly Violation[] {
  const { dataStores, endpoints } = draft.spec;
  if (dataStores === undefined || endpoints === undefined) return [];
  const violation = (message: string, hint: string) => [
    { draft, path: ["spec", "balance", "regions"], message, hint },
  ];
  const store = drafts.DataStore.find(({ name }) => name !== undefined && name === dataStores[0]);
  if (!store?.spec.members || store.spec.writes === "everywhere")
    return violation(
      "primary-only needs a data store with one primary that Holdfast runs",
      "list that data store first in spec.dataStores",
    );
  const [router] = drafts.Router;
  if (router && store.spec.followingState?.length)
    return violation(
      `${router.spec.plane?.kind ?? "another data plane"} cannot hold requests while the state of ${store.name} moves`,
      "a switchover could lose its writes: use edges instead of the router",
    );
  const members = store.spec.members.flatMap((member) => member ?? []);
  return members.flatMap(({ name, region, address, promotable }) => {
    if (promotable === false || region === undefined) return [];
    const urls = endpoints.flatMap((endpoint) => (endpoint?.region === region ? [endpoint.url ?? ""] : []));
    if (urls.length === 0)
      return violation(
        `the service has no endpoint in ${region}, where the primary can be`,
        `add one, or set "promotable: false" for ${name}`,
      );
    const hasOwnCopy =
      store.spec.followingState?.length && 1 < members.filter((other) => other.region === region).length;
    if (!hasOwnCopy || !address || urls.some((url) => hostOfUrl(url) === address.host)) return [];
    return violation(
      `${region} has several copies of the state of ${store.name}, and no endpoint is on the host of ${name}`,
      `add an endpoint whose URL has the host ${address.host}`,
    );
  });
}
