/** Which step of a major upgrade the local member takes, and how its progress reaches the record. */
import { pendingSwitch } from "../../../core/machine/cutover.ts";
import type {
  MemberProgress,
  UpgradeRecord,
  UpgradeStep,
} from "../../../core/model/database/major-upgrade.ts";
import type { Decision, Task } from "../../../core/model/decision.ts";
import type { MemberName } from "../../../core/model/id.ts";
import { recordKeys } from "../../../core/model/record.ts";
import { hasSucceeded, nextRecord, type RunFacts } from "./phases.ts";

export interface UpgradeEffect {
  readonly step: UpgradeStep;
  readonly member: MemberName;
  readonly record: UpgradeRecord;
}

export type StepReport = Omit<MemberProgress, "step" | "boot">;

export interface UpgradeFacts extends RunFacts {
  readonly task: Task<UpgradeEffect, StepReport> | undefined;
}

export function decideUpgrade(facts: UpgradeFacts): Decision<UpgradeRecord, UpgradeEffect> {
  const { state, dataStore, seen, task } = facts;
  const { record } = seen;
  const id = dataStore.name;
  const write = (next: UpgradeRecord) => ({
    write: { key: recordKeys.majorUpgrade(id), expect: seen.revision, record: next },
  });
  const next = nextRecord(facts);
  if (next) return write(next);
  const member = dataStore.members.find(({ name }) => name === state.dataStores[id]?.member)?.name;
  if (member === undefined) return {};
  const step = dueStep(facts, member);
  if (!task) return step ? { start: { id, effect: { step, member, record } } } : {};
  if (task.effect.step !== step || task.effect.record.id !== record.id) return { stop: id };
  if (!task.report) return task.isRunning ? {} : { stop: id };
  const before = record.members[member];
  const progress = { ...before, ...task.report, step, boot: state.boot };
  const isWritten = (["step", "status", "detail", "boot"] as const).every(
    (key) => before?.[key] === progress[key],
  );
  if (isWritten) return {};
  return {
    ...write({ ...record, members: { ...record.members, [member]: progress } }),
    ...(!task.isRunning && { stop: id }),
  };
}

function dueStep({ state, seen: { record } }: RunFacts, member: MemberName): UpgradeStep | null {
  const progress = record.members[member];
  /** The first of these steps that has not finished. */
  const firstOpen = (...steps: readonly UpgradeStep[]) => {
    const at = progress ? steps.indexOf(progress.step) : -1;
    return steps[0 <= at && progress?.status === "running" ? at : at + 1] ?? null;
  };
  const isPrimary = member === record.primary;
  switch (record.phase) {
    case "checking":
      return firstOpen("check");
    case "copying":
      if (record.action === "rehearse") return isPrimary ? firstOpen("rehearse") : null;
      // A scratch copy stops following when its agent exits.
      return progress?.boot === state.boot ? firstOpen("copy") : "copy";
    case "pausing":
      if (!record.stopped || record.action !== "upgrade") return null;
      if (isPrimary) return firstOpen("replay", "convert");
      return hasSucceeded(record, record.primary, "convert")
        ? firstOpen("replay", "link")
        : firstOpen("replay");
    case "resuming":
      return null;
    case "finishing":
    case "done": {
      const store = state.dataStores[record.dataStore];
      const lease = store?.lease?.record;
      // A member that was down still needs its scratch copy, to switch to it.
      if (!store?.local.inspection || !lease || lease.epoch < (record.resumed?.epoch ?? record.epoch))
        return null;
      if (
        store.local.inspection.state === "unknown" ||
        store.local.op?.op.kind === "switch-data" ||
        pendingSwitch(store)
      )
        return null;
      const isUpgraded = record.action === "upgrade" && record.failure === "";
      return isUpgraded && lease.holder === member ? firstOpen("analyze", "clean") : firstOpen("clean");
    }
    default:
      return record.phase satisfies never;
  }
}
