/** Runs one step of a major upgrade on the local member. */
import type { Finding, StepResult, UpgradeRecord } from "../../core/model/database/major-upgrade.ts";
import type { MajorUpgrade, ReadPiece, StepContext } from "../../ports/major-upgrade.ts";
import type { UpgradeEffect } from "./decisions/steps.ts";

export async function runStep(
  port: MajorUpgrade,
  { step, member, record }: UpgradeEffect,
  read: ReadPiece,
  context: StepContext,
): Promise<StepResult> {
  const { action, to, kept } = record;
  switch (step) {
    case "check": {
      if (action !== "roll-back" || !kept) return await port.check(to, context);
      const result = await port.checkRetainedData(kept.incarnations[member] ?? "", context);
      return { ...result, findings: [...(result.findings ?? []), lossOf(kept)] };
    }
    case "rehearse":
    case "copy":
      return await port[step](to, context);
    case "replay":
      await port.replay(record.stopped?.position ?? Number.POSITIVE_INFINITY, context);
      return {};
    case "convert":
      return await port.convert(context);
    case "link":
      return await port.link(read, context);
    case "analyze":
      // The upgrade has succeeded by now, and the next step would overwrite a failure of this one.
      return await port.analyze(context).then(
        () => ({}),
        ({ message }: Error) => {
          context.signal.throwIfAborted();
          const text = `planner statistics are incomplete, so run ANALYZE in each database: ${message.slice(-500)}`;
          return {
            findings: [...(record.members[member]?.findings ?? []), { kind: "note", code: "analyze", text }],
          };
        },
      );
    case "clean": {
      // The upgraded copy is among the kept data only if the lease has returned to the old data.
      const unused = record.members[member]?.incarnation;
      await port.clean(action === "drop-old" ? "all" : unused ? [unused] : []);
      return {};
    }
    default:
      return step satisfies never;
  }
}

function lossOf({ major, at }: NonNullable<UpgradeRecord["kept"]>): Finding {
  const text = `the data of PostgreSQL ${major} ends at ${new Date(at).toISOString()}, so every write since then is lost; the current data stays on disk until --drop-old`;
  return { kind: "risk", code: "data-loss", text };
}
