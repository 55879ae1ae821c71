/**
 * The dialog for an operator action: first its effect, then the reason, then a button that names the action.
 */
import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { RequestRecord } from "../core/model/record.ts";
import type { DataStoreView, StatusView } from "../core/model/status.ts";
import type { OrderResult } from "../core/review/order-result.ts";
import { Command, inputHandler, StatusIcon } from "./components.ts";
import { useFeed } from "./feed.ts";
import { type Content, html } from "./html.ts";
import { useAuthor } from "./login.ts";
import { type Permission, refusalOf } from "./permissions.ts";
import { followRequest, resultOfRequest } from "./results.ts";
import { ignoreSecondClick, OutcomeText, useSubmission } from "./submission.ts";

export interface Action {
  /** "Switch orders over to eu-central" */
  readonly title: string;
  readonly effect: Content;
  /** The button's label, such as "Switch over". */
  readonly verb: string;
  /** Returns the equivalent CLI command. */
  readonly command: (why: string) => string;
  /** The text that the user must type before an irreversible action, if any. */
  readonly typed?: string;
  /**
   * The data store when the dialog was opened. The action is obsolete once its primary changes. Omitted if
   * that does not matter.
   */
  readonly about?: DataStoreView;
  /** The ID of the loss concerned. The action is obsolete once that loss is no longer open. */
  readonly loss?: string;
  /** Set if the action acknowledges the alert, which only the first user can do. */
  readonly isAcknowledging?: true;
  /** A reason is required by default. */
  readonly isReasonNeeded?: false;
  /** What the agent checks. Without it the button is disabled. */
  readonly needs: Permission;
  /** Resolves with the request to follow, or with the result. `key` is the idempotency key. */
  readonly run: (given: {
    readonly by: string;
    readonly why: string;
    readonly key: string;
  }) => Promise<RequestRecord | OrderResult>;
}

let open: (act: Action) => void = () => {};

/** Opens an action's dialog. Hidden while the agent is unresponsive and could not perform it (`.silent`). */
export function ActionButton(props: {
  readonly act: () => Action;
  readonly class?: string;
  readonly children?: Content;
}): VNode {
  const refusal = refusalOf(useFeed(), props.act().needs);
  return html`<button class=${`order ${props.class ?? ""}`} disabled=${refusal !== ""} title=${refusal || null} onClick=${() => open(props.act())}>${props.children}</button>`;
}

/** Returns an empty string if the dialog is still accurate. */
function whatChanged({ name, epoch, primary }: DataStoreView, view: StatusView | null): string {
  const now = view?.dataStores.find((store) => store.name === name);
  if (!now || (now.epoch === epoch && now.primary?.member === primary?.member)) return "";
  return now.primary
    ? `${now.primary.region} now has the primary of ${name} (${now.primary.member}, epoch ${now.epoch})`
    : `${name} no longer has a primary`;
}

function describeChanges({ about, loss, isAcknowledging }: Action, view: StatusView | null): string {
  const first = view?.alarm?.acknowledgedBy;
  if (isAcknowledging && first) return `${first} has already acknowledged the alert`;
  if (about) return whatChanged(about, view);
  const active = view?.dataStores.flatMap(({ losses = [] }) => losses.map(({ id }) => id)) ?? [];
  return loss === undefined || active.includes(loss) ? "" : "this loss was settled, or has changed";
}

export function ActionDialog(): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const [shown, show] = useState<{ readonly act: Action; readonly number: number } | null>(null);
  open = (act) => show({ act, number: (shown?.number ?? 0) + 1 });
  // Once its form is there, which gets the focus.
  useLayoutEffect(() => void (shown && dialog.current?.showModal()), [shown]);
  // Each action gets a new form, so that it does not show the previous action's outcome.
  return html`<dialog ref=${dialog} aria-labelledby="act-title">${shown && html`<${Form} key=${shown.number} act=${shown.act} />`}</dialog>`;
}

function Form({ act }: { readonly act: Action }): VNode {
  const form = useRef<HTMLFormElement>(null);
  const author = useAuthor();
  const [why, setWhy] = useState("");
  const [typed, setTyped] = useState("");
  const [outcome, submit] = useSubmission();
  const { view } = useFeed();

  const mayStart = outcome === null || outcome.kind === "rejected";
  const changes = mayStart ? describeChanges(act, view) : "";
  const isReasonNeeded = act.isReasonNeeded !== false;
  const isReady =
    mayStart && !changes && author.name && (why.trim() || !isReasonNeeded) && typed === (act.typed ?? "");
  const run = (event: Event) => {
    // Enter submits a form even if it has no button.
    event.preventDefault();
    if (!isReady) return;
    void submit(async (key, report) => {
      const response = await act.run({ by: author.name, why: why.trim(), key });
      if (!("status" in response)) return response;
      const isWatched = ({ detail }: RequestRecord) => {
        report(`Under way${detail && `: ${detail}`}`);
        return form.current !== null;
      };
      return await resultOfRequest(await followRequest(response, isWatched));
    });
  };
  return html`<form ref=${form} onSubmit=${run} onClickCapture=${ignoreSecondClick}>
    <h2 id="act-title">${act.title}</h2>
    <div class="effect">${act.effect}</div>
    ${isReasonNeeded && html`<label>Reason <input value=${why} onInput=${inputHandler(setWhy)} readonly=${!mayStart} required maxlength="500" autofocus placeholder="for the record" /></label>`}
    ${author.field}
    ${act.typed !== undefined && html`<label>Type <b>${act.typed}</b> to confirm <input value=${typed} onInput=${inputHandler(setTyped)} autocomplete="off" /></label>`}
    ${changes && html`<p class="outcome bad" role="alert"><${StatusIcon} tone="warn" /> ${outcome ? "Since you sent this" : "Nothing was sent"}: ${changes}. Close this, and look again.</p>`}
    ${!changes && html`<${OutcomeText} outcome=${outcome} />`}
    <details><summary>The same as a command</summary><${Command} line=${act.command(why || "...")} /></details>
    <p class="buttons">
      <button type="button" onClick=${() => form.current?.closest("dialog")?.close()}>${outcome || changes ? "Close" : "Cancel"}</button>
      ${mayStart && !changes && html`<button class="main" disabled=${!isReady}>${act.verb}</button>`}
    </p>
  </form>`;
}
