/** Decides what `holdfast switchover --together` moves, where, and when. */
import { setTimeout as sleep } from "node:timers/promises";
import type { RegionName, StoreName } from "../core/model/id.ts";
import { describeOperation } from "../core/model/operations/operation.ts";
import { blockerOf } from "../core/model/operations/overlaps.ts";
import type { StatusView } from "../core/model/status.ts";
import type { Connection } from "./connect.ts";
import { exit, fail } from "./exit.ts";
import { createTicket, type QueueOptions, queuedText, queuePollMs, shouldWaitWithoutFlag } from "./queue.ts";

export interface GroupMove {
  readonly to: RegionName;
  /** The data stores whose primary is elsewhere. */
  readonly dataStores: readonly StoreName[];
}

/** Fails before anything moves unless the region can take every primary. Without `to`, split primaries are joined, and others leave their region. */
export function planGroupMove(
  view: StatusView,
  named: StoreName | undefined,
  to: RegionName | undefined,
): GroupMove {
  if (named !== undefined && !view.dataStores.some(({ name }) => name === named))
    fail(`the topology has no data store ${named}`, exit.usage);
  if (to !== undefined && !view.regions.some(({ name }) => name === to))
    fail(
      `with --together, --to must be a region: ${view.regions.map(({ name }) => name).join(", ")}`,
      exit.usage,
    );
  const groups = (view.storeGroups ?? []).filter(
    ({ dataStores }) => named === undefined || dataStores.includes(named),
  );
  const [group, another] = groups;
  if (!group)
    fail(
      `no required call connects ${named ?? "a data store"} to another one: declare "calls" of the services, or omit --together`,
      exit.usage,
    );
  if (another)
    fail(
      `name a data store of one group: ${groups.map(({ dataStores }) => dataStores.join(" with ")).join("; ")}`,
      exit.usage,
    );
  const stores = view.dataStores.filter(({ name }) => group.dataStores.includes(name));
  const outside = (region: RegionName) =>
    stores.flatMap(({ name, primary }) => (primary?.region === region ? [] : name));
  const target = group.regions.find((region) =>
    to === undefined ? 0 < outside(region).length : region === to,
  );
  if (target === undefined)
    fail(
      `nothing was changed: ${to === undefined ? "no other region can" : `${to} cannot`} take the primaries of ${group.dataStores.join(", ")} now. That needs a streaming, promotable standby of each, and no drain: see "holdfast status"`,
      exit.refused,
    );
  return { to: target, dataStores: outside(target) };
}

/**
 * The agents admit each switchover by itself, so one busy data store would split the group. Fails before anything moves
 * if an operation is in the way, or if a primary has changed during the wait for it.
 */
export async function awaitGroupTurn(
  { ask }: Connection,
  found: StatusView,
  move: GroupMove,
  { queues = false }: QueueOptions,
): Promise<void> {
  const group = found.storeGroups?.find((one) =>
    one.dataStores.some((name) => move.dataStores.includes(name)),
  );
  const scope = { kind: "switchover", dataStores: group?.dataStores ?? [], places: [] } as const;
  await using ticket = createTicket(ask);
  const since = performance.now();
  let [view, told, ahead] = [found, "", 0];
  for (;;) {
    // A repeated command attaches to these.
    const same = view.requests
      .filter(({ kind, toRegion }) => kind === "switchover" && toRegion === move.to)
      .map(({ id }) => `request/${id}`);
    const blocker = blockerOf(
      scope,
      view.operations?.filter(({ record }) => !same.includes(record)),
    );
    if (!blocker && ahead === 0) break;
    if (blocker && !queues && !shouldWaitWithoutFlag(blocker, performance.now() - since))
      fail(
        `another operation is in progress: ${describeOperation(blocker, view.saidAt ?? Date.now())}. Nothing was changed; to wait for it, add --wait`,
        exit.refused,
      );
    if (blocker && told !== blocker.id) process.stderr.write(queuedText(blocker));
    told = blocker?.id ?? told;
    await sleep(queuePollMs);
    ({ ahead } = await ticket.place(scope));
    view = await ask((client) => client.status());
  }
  const epochIn = ({ dataStores }: StatusView, store: StoreName) =>
    dataStores.find(({ name }) => name === store)?.epoch;
  const changed = scope.dataStores.find((name) => epochIn(found, name) !== epochIn(view, name));
  if (changed !== undefined)
    fail(
      `nothing was changed: ${changed} is at another epoch now; check "holdfast status" before you run the command again`,
      exit.refused,
    );
}
