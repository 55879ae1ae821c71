/** Every order that changes something, behind the admission of operations. `owner` is empty if the caller is unknown. */
import type { UpgradeBody } from "../../core/model/database/major-upgrade.ts";
import { type Operation, ownerOf } from "../../core/model/operations/operation.ts";
import { wholeInstallation } from "../../core/model/operations/overlaps.ts";
import { isSameRequest, type RequestRecord } from "../../core/model/record.ts";
import type { FaultBody } from "../../core/model/review/fault.ts";
import type { TopologyBody } from "../../core/model/rollout.ts";
import type { RunBody } from "../../core/model/run.ts";
import type { SecretsBody } from "../../core/model/secrets.ts";
import type { DrainBody, RequestBody, StatusView } from "../../core/model/status.ts";
import { activeHoldsAfter, describeHolds, holdOf } from "../../core/model/traffic/drain.ts";
import type { FaultOutcome, LiveDrills } from "../../features/drills/live-drills.ts";
import type { MajorUpgrades } from "../../features/major-upgrade/controller.ts";
import type { Admission, Operations } from "../../features/operations/controller.ts";
import { type Expand, inCase } from "../../features/plans/decisions/expand.ts";
import { viewRun } from "../../features/plans/decisions/run-view.ts";
import { caseOf } from "../../features/plans/decisions/view.ts";
import type { Orders } from "../../features/plans/effects.ts";
import type { RunOutcome, RunRequests } from "../../features/plans/requests.ts";
import type { Rollout, TopologyOutcome } from "../../features/rollout/controller.ts";
import type { SecretsController } from "../../features/secrets/controller.ts";
import type { Clock } from "../../ports/clock.ts";
import { refuse } from "../../runtime/problem.ts";
import type { SubmitOutcome } from "../api/handlers.ts";
import type { OperatorOrders } from "../api/operator-orders.ts";
import {
  type Described,
  describeDrill,
  describeHold,
  describeRequest,
  describeRollout,
  describeRun,
  describeUpgrade,
} from "./descriptions.ts";
import { type FeatureRecords, identify } from "./sources.ts";

export interface OrderParts {
  readonly clock: Clock;
  readonly records: FeatureRecords;
  readonly operations: Operations;
  readonly view: () => StatusView;
  readonly expand: Expand;
  /** The features' own entry points, which know nothing of each other. */
  readonly direct: OperatorOrders;
  readonly runs: () => RunRequests | null;
  readonly upgrades: MajorUpgrades;
  readonly drills: LiveDrills;
  readonly secrets: SecretsController;
  readonly rollout: Pick<Rollout, "change"> | undefined;
}

export type AdmittedOrders = ReturnType<typeof createAdmittedOrders>;

export const noRuns = refuse("HOLDFAST_REQUEST_UNAVAILABLE", "this agent does not run plans");
export const noRollout = refuse(
  "HOLDFAST_REQUEST_UNAVAILABLE",
  "this agent does not support topology rollouts",
);

export function createAdmittedOrders(parts: OrderParts) {
  const { clock, records, operations, direct } = parts;
  const { state } = records;
  const admit = <T extends { readonly kind: string }>(
    described: Described,
    owner: string,
    signal: AbortSignal,
    admission: Omit<Admission<T>, "wanted">,
  ) => {
    const wanted = identify(records, { ...described, owner, progress: "starting", isCancellable: false });
    return operations.admit({ ...admission, wanted }, signal);
  };
  const openAs = (record: string) => operations.open().find((one) => one.record === record);

  const submit = (id: string, body: RequestBody, signal: AbortSignal, owner = "") => {
    const request: RequestRecord = {
      ...body,
      schema: 1,
      id,
      at: clock.wall(),
      status: "pending",
      detail: "",
    };
    /** A restart that has passed a member would not apply what has changed since, and only its owner can know. */
    const coversRestart = (open: Operation, { restart, at }: RequestRecord) => {
      if (open.kind !== "restart") return false;
      const rollout = records.rollout();
      const isOutdated = rollout !== null && (rollout.ended === null || at < rollout.ended.at);
      return !restart || (!isOutdated && (open.owner === owner || open.owner === ""));
    };
    return admit<SubmitOutcome>(describeRequest(state(), request), owner, signal, {
      attach(open) {
        const record = state().requests[open.record.replace("request/", "")]?.record;
        const isSame = record && record.cancelledBy === undefined && isSameRequest(record, body);
        if (!isSame || (body.kind === "restart" && !coversRestart(open, record))) return undefined;
        return { kind: "accepted", record, repeated: false };
      },
      start: () => direct.submit(id, body, signal),
    });
  };

  const drain = (region: string, body: DrainBody, signal: AbortSignal, owner = "") => {
    const start = () => direct.drain(region, body, signal, owner);
    if (body.percent === 0) return start();
    const hold = describeHold(state().topology, { region, ...body }, holdOf(body, owner, clock.wall()));
    return admit(hold, owner, signal, { start, code: "HOLDFAST_DRAIN_REFUSED", isInstant: true });
  };

  const startRun = async (request: string, body: RunBody, signal: AbortSignal, owner = "") => {
    const start = async () => (await parts.runs()?.start(request, body, signal)) ?? noRuns;
    const plan = parts.expand(body.plan, body.maintenance);
    if (!plan) return await start();
    const now = body.now ?? caseOf(parts.view(), plan.region);
    const steps = inCase(plan.steps, now);
    const run = { ...body, request, plan: plan.name, now, steps, progress: {}, at: clock.wall() };
    const region = body.maintenance && steps[0]?.act.kind === "undrain" ? plan.region : null;
    const others = activeHoldsAfter(state().drains?.[region ?? ""]?.record.order, owner);
    if (others.length > 0)
      return refuse("HOLDFAST_DRAIN_REFUSED", `${region} stays in maintenance: ${describeHolds(others)}`);
    return await admit<RunOutcome>(describeRun(state().topology, run), owner, signal, {
      attach(open) {
        const other = records.runs().find((one) => `run/${one.request}` === open.record);
        if (other?.plan !== plan.name || other.now !== now || other.isBack) return undefined;
        // Each holder of a maintenance needs a run of their own.
        const isSame =
          !body.maintenance ||
          (open.owner === owner && JSON.stringify(other.steps[0]?.act) === JSON.stringify(steps[0]?.act));
        return isSame ? { kind: "taken", view: viewRun(other) } : undefined;
      },
      start,
    });
  };

  const upgradeMajor = (body: UpgradeBody, signal: AbortSignal, owner = "") => {
    const { action } = body;
    const start = () => parts.upgrades.submit(body, signal);
    if (action === "cancel") return start();
    return admit(describeUpgrade({ ...body, action, at: clock.wall(), phase: "checking" }), owner, signal, {
      code: "HOLDFAST_UPGRADE_REFUSED",
      attach(open) {
        const record = records.upgrades().find(({ id }) => `upgrade/${id}` === open.record);
        const isSame =
          record?.dataStore === body.dataStore && record.action === action && record.failure === "";
        return isSame && (body.to === 0 || record.to === body.to)
          ? ({ kind: "succeeded", record } as const)
          : undefined;
      },
      start,
    });
  };

  const injectFault = (body: FaultBody, signal: AbortSignal, owner = "") =>
    admit<FaultOutcome>(describeDrill({ ...body, at: clock.wall() }), owner, signal, {
      code: "HOLDFAST_DRILL_REFUSED",
      attach(open) {
        const order = records.drills().find(({ id }) => `fault/${id}` === open.record);
        const textOf = ({ fault, region, forMs }: FaultBody) =>
          JSON.stringify([region, forMs, Object.entries(fault).sort(([a], [b]) => (a < b ? -1 : 1))]);
        return order && textOf(order) === textOf(body) ? { kind: "ordered", order } : undefined;
      },
      start: () => parts.drills.start(body, signal),
    });

  const changeSecrets = (body: SecretsBody, signal: AbortSignal, owner = "") => {
    const { act, name, by } = body;
    const start = () => parts.secrets.change(body, signal);
    if (act !== "restrict" && (act !== "retire" || name !== "signing-key")) return start();
    const at = clock.wall();
    const described = { record: `secrets/${at}`, title: "retirement of the signing key", by, why: "", at };
    const rest = { ...wholeInstallation("key-retirement"), owner, progress: "", isCancellable: false };
    return admit({ ...described, ...rest }, owner, signal, { start, isInstant: true });
  };

  const changeTopology = async (
    body: TopologyBody,
    signal: AbortSignal,
    owner = "",
  ): Promise<TopologyOutcome> => {
    const rollout = records.rollout();
    const open =
      rollout &&
      "number" in body &&
      body.number === rollout.number &&
      openAs(describeRollout(rollout).record);
    if (
      open &&
      owner !== "" &&
      open.owner !== "" &&
      open.owner !== owner &&
      !("isNamed" in body && body.isNamed)
    )
      return refuse(
        "HOLDFAST_REQUEST_CONFLICT",
        `topology ${rollout.number} was applied by ${ownerOf(open)}${open.why && ` ("${open.why}")`}, and you are ${owner}; to decide on it anyway, add --number ${rollout.number}`,
      );
    const outcome = await parts.rollout?.change(body, signal, (next, start, within) =>
      admit(describeRollout({ ...next, number: next.next.number }), owner, within, { start }),
    );
    return outcome ?? noRollout;
  };

  /** The orders of a run's steps belong to its owner. */
  const forSteps: Orders = {
    degrade: direct.degrade,
    submit(id, body, signal, run) {
      const { owner, kind } = openAs(`run/${run.request}`) ?? {};
      return kind === "failover" ? direct.submit(id, body, signal) : submit(id, body, signal, owner);
    },
    // The run was admitted for its drains.
    drain: (region, body, signal, run) =>
      direct.drain(region, body, signal, openAs(`run/${run.request}`)?.owner),
  };

  return {
    submit,
    drain,
    degrade: direct.degrade,
    startRun,
    upgradeMajor,
    injectFault,
    changeSecrets,
    changeTopology,
    forSteps,
  };
}
