/** Whether data stores can fail over again after hosts have returned from maintenance. */
import { hostOf } from "../../../core/model/hosts.ts";
import { isInAnyScope, isInScope, type Scope } from "../../../core/model/scope.ts";
import { scopesInMaintenance } from "../../../core/model/shutdown-blockers.ts";
import {
  type DataStoreView,
  hostViews,
  memberAndWalCopyViews,
  type StatusView,
} from "../../../core/model/status.ts";

/** The replicated data stores on the hosts of `scope` that would not survive the loss of their primary. */
export function unprotectedIn({ dataStores }: StatusView, scope: Scope) {
  return dataStores
    .filter(
      (store) =>
        1 < store.members.length && memberAndWalCopyViews(store).some((copy) => isInScope(scope, copy)),
    )
    .filter(({ primary, takeover }) => primary === null || takeover?.needs === "repair")
    .map((store) => ({ store, because: `${store.name}: ${store.takeover?.text ?? "there is no primary"}` }));
}

/** Describes each automatic repair that is still pending. */
export function recoveryNeeds(view: StatusView, scope: Scope): readonly string[] {
  const stores = unprotectedIn(view, scope).filter(({ store }) => isRecovering(view, store));
  const late = hostViews(view).filter(
    ({ name, region }) =>
      view.routing?.waitsFor?.includes(name) && isInScope(scope, { region, hostName: name }),
  );
  return [
    ...stores.map(({ because }) => because),
    ...late.map(({ name }) => `an edge or router of ${name} lacks the current routing table`),
  ];
}

function isRecovering(view: StatusView, store: DataStoreView): boolean {
  const { primary, durable, members } = store;
  if (primary === null) return true;
  const away = new Set(scopesInMaintenance(view));
  const alive = hostViews(view).flatMap(({ name, agentAlive }) => (agentAlive ? [name] : []));
  const available = memberAndWalCopyViews(store).filter(
    (copy) => copy.name !== primary.member && alive.includes(hostOf(copy)) && !isInAnyScope(away, copy),
  );
  if (available.some(({ streaming }) => !streaming)) return true;
  const standbys = available.filter((copy) => members.includes(copy));
  return standbys.length > 0 && !standbys.some(({ name }) => durable.standbys.includes(name));
}
