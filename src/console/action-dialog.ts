/**
 * The dialog for an operator action: first its effect, then the reason, then a button that names the action.
 */
import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { RequestRecord } from "../core/model/record.ts";
import type { DataStoreView, StatusView } from "../core/model/status.ts";
import { type ApiError, apiGet } from "./api-client.ts";
import { Command, inputHandler, pause, StatusIcon } from "./components.ts";
import { useFeed } from "./feed.ts";
import { type Content, html } from "./html.ts";
import { useAccountName } from "./login.ts";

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
  /** Resolves with the request to follow, with what to tell, or with null when it is done. */
  readonly run: (given: {
    readonly by: string;
    readonly why: string;
    readonly key: string;
  }) => Promise<RequestRecord | string | null>;
}

let open: (act: Action) => void = () => {};

/** Shows the dialog of an action. */
export function openAction(act: Action): void {
  open(act);
}

/** Starts an action. Hidden while the agent is unresponsive and could not perform it (`.silent`). */
export function ActionButton(props: {
  readonly act: () => Action;
  readonly class?: string;
  readonly children?: Content;
}): VNode {
  return html`<button class=${`order ${props.class ?? ""}`} onClick=${() => openAction(props.act())}>${props.children}</button>`;
}

/** Where this browser keeps the name of a user without an account. */
export const nameKey = "holdfast-name";
const followEveryMs = 300;
const isOver = ({ status }: RequestRecord) => status !== "pending" && status !== "running";

/** Resolves with the request once it is over, or is no longer watched. */
export async function followRequest(
  first: RequestRecord,
  isWatched: (record: RequestRecord) => boolean = () => true,
): Promise<RequestRecord> {
  let record = first;
  while (!isOver(record) && isWatched(record)) {
    await pause(followEveryMs);
    // Responses may be lost during a failover, but the action continues.
    record = await apiGet<RequestRecord>(`/v1/requests/${record.id}`).catch(() => record);
  }
  return record;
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

/** What the dialog says of its action. Without a tone it is under way. */
interface Outcome {
  readonly text: Content;
  readonly tone?: "good" | "bad";
  /** Set if the action was refused or its outcome is unknown, so that it may be sent again. */
  readonly isRefused?: true;
}

export function ActionDialog(): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const [shown, show] = useState<{ readonly act: Action; readonly id: string } | null>(null);
  const name = useAccountName() ?? undefined;
  open = (act) => show({ act, id: crypto.getRandomValues(new Uint32Array(4)).join("-") });
  // Once its form is there, which gets the focus.
  useLayoutEffect(() => void (shown && dialog.current?.showModal()), [shown]);
  // Each action gets a new form, so that it does not show the previous action's outcome.
  return html`<dialog ref=${dialog} aria-labelledby="act-title">${shown && html`<${Form} key=${shown.id} ...${shown} name=${name} />`}</dialog>`;
}

/** `id` is the action's idempotency key. `name` is the user's account name, if there is one. */
function Form(props: { readonly act: Action; readonly id: string; readonly name?: string }): VNode {
  const { act, id, name } = props;
  const form = useRef<HTMLFormElement>(null);
  const [by, setBy] = useState(() => localStorage.getItem(nameKey) ?? "");
  const [why, setWhy] = useState("");
  const [typed, setTyped] = useState("");
  const [outcome, setOutcome] = useState<Outcome | null>(null);
  const { view } = useFeed();

  const isWatched = ({ detail }: RequestRecord) => {
    setOutcome({ text: `Under way${detail && `: ${detail}`}` });
    return form.current !== null;
  };
  const run = async (event: Event) => {
    event.preventDefault();
    if (name === undefined) localStorage.setItem(nameKey, by);
    setOutcome({ text: "Sent; waiting for the agent." });
    try {
      const response = await act.run({ by: name ?? by.trim(), why: why.trim(), key: id });
      if (response === null || typeof response === "string")
        return setOutcome({ tone: "good", text: response ?? "Done" });
      const { status, detail } = await followRequest(response, isWatched);
      setOutcome({
        tone: status === "succeeded" ? "good" : "bad",
        text: `${status}${detail && `: ${detail}`}`,
      });
    } catch (error) {
      const { message, advice, status } = error as ApiError;
      const more = status === 0 ? "The request may still have arrived: check holdfast status." : advice;
      setOutcome({ tone: "bad", isRefused: true, text: html`${message}${more && html`<br />${more}`}` });
    }
  };

  const mayStart = outcome === null || outcome.isRefused;
  const changes = mayStart ? describeChanges(act, view) : "";
  const isReasonNeeded = act.isReasonNeeded !== false;
  const isReady = (name ?? by.trim()) && (why.trim() || !isReasonNeeded) && typed === (act.typed ?? "");
  return html`<form ref=${form} onSubmit=${run}>
    <h2 id="act-title">${act.title}</h2>
    <div class="effect">${act.effect}</div>
    ${isReasonNeeded && html`<label>Reason <input value=${why} onInput=${inputHandler(setWhy)} required maxlength="500" autofocus placeholder="for the record" /></label>`}
    ${name === undefined && html`<label>Your name <input value=${by} onInput=${inputHandler(setBy)} required maxlength="100" autocomplete="username" /></label>`}
    ${act.typed !== undefined && html`<label>Type <b>${act.typed}</b> to confirm <input value=${typed} onInput=${inputHandler(setTyped)} autocomplete="off" /></label>`}
    ${changes && html`<p class="outcome bad" role="alert"><${StatusIcon} tone="warn" /> ${outcome ? "Since you sent this" : "Nothing was sent"}: ${changes}. Close this, and look again.</p>`}
    ${!changes && outcome && html`<p class="outcome ${outcome.tone}" role=${outcome.isRefused ? "alert" : "status"}>${outcome.tone && html`<${StatusIcon} tone=${outcome.tone} /> `}${outcome.text}</p>`}
    <details><summary>The same as a command</summary><${Command} line=${act.command(why || "...")} /></details>
    <p class="buttons">
      <button type="button" onClick=${() => form.current?.closest("dialog")?.close()}>${outcome || changes ? "Close" : "Cancel"}</button>
      ${mayStart && !changes && html`<button class="main" disabled=${!isReady}>${act.verb}</button>`}
    </p>
  </form>`;
}
