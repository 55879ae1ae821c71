/** A status as an agent sends it to the console, with its summary for the operator. */
import type { OutlookView } from "../../src/core/model/review/recent.ts";
import type { StatusView } from "../../src/core/model/status.ts";
import { summarizeSituation } from "../../src/core/review/situation.ts";

export function told(view: StatusView, outlook: OutlookView = { regions: [] }): StatusView {
  return { ...view, account: summarizeSituation(view, () => outlook) };
}
