/** Attributes the failures of a data store's clients to its primary, while that is saturated. */
import { saturatedKey } from "../../model/database/saturation.ts";
import { type Diagnostic, worstOf } from "../../model/diagnostic.ts";
import type { StatusView } from "../../model/status.ts";
import { callGraphOf } from "../../model/traffic/call-graph.ts";

const serviceSymptoms = ["service-failing", "overloaded", "budget-burn", "journey"];

/** The symptoms lose their own advice. The cause becomes as severe as the worst of them, so that it pages in their place. */
export function withSaturation(view: StatusView, conditions: readonly Diagnostic[]): readonly Diagnostic[] {
  return view.dataStores.reduce((all, { name, primary }) => {
    const cause = all.find(({ code, subject }) => code === saturatedKey && subject === primary?.member);
    if (!cause) return all;
    const graph = callGraphOf(view);
    const symptoms = all.filter(({ code, subject, advice }) => {
      // A hold with advice has another known cause.
      if (code === "sql-failing" || (code === "writes-held" && advice === "")) return subject === name;
      return (
        serviceSymptoms.includes(code) && graph.storesNeededBy(subject.split("/")[0] ?? "").includes(name)
      );
    });
    if (symptoms.length === 0) return all;
    return all.map((one) => {
      if (one === cause)
        return { ...one, severity: worstOf([one, ...symptoms]), params: { ...one.params, hurtsInMs: 0 } };
      return symptoms.includes(one)
        ? { ...one, advice: "", params: { ...one.params, causeKey: cause.key } }
        : one;
    });
  }, conditions);
}
