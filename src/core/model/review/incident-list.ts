/** The list of incidents: alerts, changes of primary and operators' orders. */

export interface IncidentSummary {
  readonly id: string;
  readonly title: string;
  /** ISO 8601. */
  readonly beganAt: string;
  readonly status: string;
  /** For a change of primary: the alert whose review includes it. */
  readonly partOf?: string | undefined;
}

/** Returns one entry for each outage or order, with the changes of primary that belong to it. */
export function groupIncidents(
  incidents: readonly IncidentSummary[],
): readonly (IncidentSummary & { readonly changes: readonly IncidentSummary[] })[] {
  const byAlert = Map.groupBy(incidents, ({ partOf }) => partOf);
  return (byAlert.get(undefined) ?? []).map((one) => ({ ...one, changes: byAlert.get(one.id) ?? [] }));
}
