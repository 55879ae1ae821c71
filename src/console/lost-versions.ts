/**
 * Versions of rows that lost against another region's, in an active-active data store: what was lost, and
 * what becomes of it.
 */
import type { VNode } from "preact";
import type { LostVersion } from "../core/model/database/active-active.ts";
import { type Action, ActionButton } from "./action-dialog.ts";
import { send } from "./api-client.ts";
import { Ago, Card, useTruncatedList } from "./components.ts";
import { html } from "./html.ts";
import { done } from "./results.ts";
import { Answer, useQuery } from "./use-query.ts";

export function LostVersions(): VNode | null {
  const query = useQuery<readonly LostVersion[]>("/v1/lost-versions");
  const { answer } = query;
  // Two regions may have written identical values.
  const open = (answer ?? []).filter(
    (one) => one.settled === "" && differing(one, one.values) !== differing(one, one.instead),
  );
  const [shown, more] = useTruncatedList(open);
  return html`<${Answer} query=${query}><${Card} title="Versions that lost" id="lost-versions">
    ${answer !== null && open.length === 0 && html`<p class="quiet">No conflict in this region waits for a decision. <code>holdfast conflicts</code> queries all regions.</p>`}
    ${
      open.length > 0 &&
      html`<p>Two regions wrote these rows concurrently.</p>
      <table class="rows"><thead><tr><th>Row</th><th>Lost</th><th>Counts</th><th><span class="hidden">Act</span></th></tr></thead>
      <tbody>${shown.map((version) => html`<${Version} key=${version.id} version=${version} />`)}</tbody></table>${more}`
    }
  <//><//>`;
}

function Version({ version }: { readonly version: LostVersion }): VNode {
  const { table, key, values, instead, from, at, winner } = version;
  return html`<tr>
    <th>${table}<br /><span class="quiet">${key.join(", ")}</span></th>
    <td data-name="lost">${differing(version, values)}<br /><span class="quiet">${from}, <${Ago} at=${at} /></span></td>
    <td data-name="counts">${differing(version, instead)}<br /><span class="quiet">${winner}</span></td>
    <td class="act"><${ActionButton} act=${() => settleAction(version, "bring-back")}>Bring back\u2026<//>
      <${ActionButton} act=${() => settleAction(version, "leave")}>Leave\u2026<//></td>
  </tr>`;
}

/** Only the columns that differ: a row may have many. */
function differing({ values, instead }: LostVersion, row: LostVersion["values"]): string {
  if (row === null) return "removed";
  return Object.keys({ ...values, ...instead })
    .filter((name) => values?.[name] !== instead?.[name])
    .map((name) => `${name} = ${row[name] ?? "null"}`)
    .join(", ");
}

export function settleAction(version: LostVersion, act: "bring-back" | "leave"): Action {
  const { id, table, key, values } = version;
  const row = `${table} ${key.join(", ")}`;
  const restores = act === "bring-back";
  const effect = restores
    ? values === null
      ? "The row is removed in all regions."
      : `The version is applied as a new write in all regions: ${differing(version, values)}.`
    : "The row stays as it is. The version is kept for 30 days, and can still be restored.";
  return {
    title: restores ? `Bring back the lost version of ${row}` : `Leave ${row} as it is`,
    effect: html`<p>${effect}</p>`,
    verb: restores ? "Bring back" : "Leave",
    command: () => `holdfast conflicts --${act} ${id}`,
    isReasonNeeded: false,
    needs: { rule: "review" },
    async run({ by, key }) {
      await send("POST", `/v1/lost-versions/${id}`, { act, by }, key);
      return done(restores ? `The lost version of ${row} was brought back.` : `${row} stays as it is.`);
    },
  };
}
