/** Everything that is in progress, with its owner, reason, age and progress. */

import type { VNode } from "preact";
import { cancelCommand, type Operation, ownerOf } from "../core/model/operations/operation.ts";
import { shellWord } from "../core/model/primitives/shell-word.ts";
import type { StatusView } from "../core/model/status.ts";
import { type Action, ActionButton } from "./action-dialog.ts";
import { send } from "./api-client.ts";
import { Ago, Card, StatusIcon, useTruncatedList } from "./components.ts";
import { html } from "./html.ts";
import { done } from "./results.ts";

export function Operations({ view }: { readonly view: StatusView }): VNode | null {
  const [shown, more] = useTruncatedList(view.operations ?? []);
  if (shown.length === 0) return null;
  return html`<${Card} title="In progress">
    <ul class="conditions">${shown.map(
      (one) => html`<li key=${one.id}><${StatusIcon} tone="quiet" />
        <div class="cause">${one.title}, started by ${ownerOf(one)}${one.why && ` ("${one.why}")`}
          ${one.progress && html`<br /><span class="quiet">${one.progress}</span>`}
          ${one.isCancellable && html`<p class="buttons"><${ActionButton} act=${() => cancellation(one)}>Stop it\u2026<//></p>`}</div>
        <span class="quiet age"><${Ago} at=${one.at} /></span></li>`,
    )}</ul>
    ${more}
  <//>`;
}

function cancellation(operation: Operation): Action {
  const effect =
    operation.kind === "rollout"
      ? "All regions return to the previous topology."
      : "It stops at its next safe point. What it has finished is not rolled back, and no primary moves.";
  return {
    title: `Stop the ${operation.title}`,
    effect: html`<p>${ownerOf(operation)} has started it, and may rely on it. ${effect}</p>`,
    verb: "Stop it",
    command: (why) => `${cancelCommand(operation)} --reason ${shellWord(why)}`,
    needs: { rule: "cancel" },
    async run({ by, why, key }) {
      await send("POST", `/v1/operations/${operation.id}/cancel`, { by, why }, key);
      return done("The cancellation is recorded. The operation stays listed until it has stopped.");
    },
  };
}
