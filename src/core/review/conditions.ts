/**
 * The current problems, as one agent sees them. Status, the console and notifications all use this list.
 *
 * CONDITION-1. The same fault has the same key for as long as it lasts, whichever agent sees it.
 */

import { bySeverity, type Diagnostic, diagnostic } from "../model/diagnostic.ts";
import type { StatusView } from "../model/status.ts";
import { operatorConditions, trustConditions } from "./conditions/access.ts";
import { withBlame } from "./conditions/blame.ts";
import {
  archiveConditions,
  memberConditions,
  storeConditions,
  walCopyConditions,
} from "./conditions/data.ts";
import { kitConditions } from "./conditions/kit.ts";
import { outcomeConditions } from "./conditions/outcomes.ts";
import { overloadConditions } from "./conditions/overload.ts";
import { controlPlaneConditions, regionConditions } from "./conditions/regions.ts";
import { withSaturation } from "./conditions/saturation.ts";
import {
  clientCertificateConditions,
  dependencyConditions,
  serviceConditions,
  syntheticCheckConditions,
} from "./conditions/services.ts";
import { storeGroupConditions } from "./conditions/store-groups.ts";
import { trafficConditions } from "./conditions/traffic.ts";

export function conditionsOf(view: StatusView): readonly Diagnostic[] {
  const all = [
    ...view.dataStores.flatMap((store) =>
      store.external
        ? store.external.problems.map(toDiagnostic)
        : [
            ...storeConditions(store, view),
            ...store.members.flatMap((member) => memberConditions(member, store, view)),
            ...walCopyConditions(store, view),
          ],
    ),
    ...storeGroupConditions(view),
    ...serviceConditions(view),
    ...overloadConditions(view),
    ...outcomeConditions(view),
    ...trafficConditions(view),
    ...syntheticCheckConditions(view),
    ...clientCertificateConditions(view),
    ...dependencyConditions(view),
    ...archiveConditions(view),
    ...kitConditions(view),
    ...regionConditions(view),
    ...controlPlaneConditions(view),
    ...operatorConditions(view),
    ...trustConditions(view),
    ...ofHosts(view),
  ];
  return bySeverity(withSaturation(view, withBlame(view, all)));
}

function toDiagnostic({
  code,
  subject,
  severity,
  text,
  advice,
}: Omit<Diagnostic, "key" | "params">): Diagnostic {
  return diagnostic(code, subject, severity, text, advice);
}

function ofHosts({ hostChecks = [] }: StatusView): readonly Diagnostic[] {
  const all = hostChecks.flatMap(({ problems }) => problems).map(toDiagnostic);
  // Several hosts may watch one resolver.
  return [...new Map(all.map((one) => [one.key, one])).values()];
}
