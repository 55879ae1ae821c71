/** An act of a person: its effect first, then the reason, then the button that says what it does. */
import type { VNode } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { RequestRecord } from "../core/model/record.ts";
import type { DataStoreView, StatusView } from "../core/model/status.ts";
import { type AskError, ask } from "./ask.ts";
import { useFeed } from "./feed.ts";
import { type Content, html } from "./html.ts";
import { useMe } from "./login.ts";
import { Command, Mark } from "./parts.ts";

export interface Act {
  /** "Switch orders over to eu-central" */
  readonly title: string;
  readonly effect: Content;
  /** Of the button: "Switch over". */
  readonly verb: string;
  /** The same on the command line. */
  readonly command: (why: string) => string;
  /** What must be typed before something that cannot be undone; absent: nothing. */
  readonly typed?: string;
  /** As it was when the dialog was opened: once somebody else leads, the act makes no sense any more. Absent: it always does. */
  readonly about?: DataStoreView;
  /** Id of the loss that it is about: the same once that no longer stands. */
  readonly loss?: string;
  /** Absent: yes. */
  readonly isReasonNeeded?: false;
  /** Resolves with the request to follow, with what to tell, or with null when it is done. */
  readonly run: (given: {
    readonly by: string;
    readonly why: string;
    readonly key: string;
  }) => Promise<RequestRecord | string | null>;
}

let open: (act: Act) => void = () => {};

/** Shows the dialog of an act. */
export function begin(act: Act): void {
  open(act);
}

/** Begins an act. Not there while the agent is silent, which could not do it (`.silent`). */
export function ActButton(props: {
  readonly act: () => Act;
  readonly class?: string;
  readonly children?: Content;
}): VNode {
  return html`<button class=${`order ${props.class ?? ""}`} onClick=${() => begin(props.act())}>${props.children}</button>`;
}

/** Where this browser keeps the name of a person without an account. */
export const nameKey = "holdfast-name";
const followEveryMs = 300;
const isOver = ({ status }: RequestRecord) => status !== "pending" && status !== "running";

/** Resolves with the request once it is over, or nobody watches it any more. */
export async function followed(
  first: RequestRecord,
  isWatched: (record: RequestRecord) => boolean = () => true,
): Promise<RequestRecord> {
  let record = first;
  while (!isOver(record) && isWatched(record)) {
    await new Promise((resolve) => setTimeout(resolve, followEveryMs));
    // In a failover answers may be missing: the act goes on all the same.
    record = await ask<RequestRecord>(`/v1/requests/${record.id}`).catch(() => record);
  }
  return record;
}

/** Empty: what the dialog says is still so. */
function whatChanged({ name, epoch, primary }: DataStoreView, view: StatusView | null): string {
  const now = view?.dataStores.find((store) => store.name === name);
  if (!now || (now.epoch === epoch && now.primary?.member === primary?.member)) return "";
  return now.primary
    ? `${now.primary.region} leads ${name} by now (${now.primary.member}, epoch ${now.epoch})`
    : `${name} has no primary by now`;
}

function newsFor({ about, loss }: Act, view: StatusView | null): string {
  if (about) return whatChanged(about, view);
  const standing = view?.dataStores.flatMap(({ losses = [] }) => losses.map(({ id }) => id)) ?? [];
  return loss === undefined || standing.includes(loss) ? "" : "this loss was settled, or has changed";
}

type Progress =
  | { readonly kind: "asking" }
  | { readonly kind: "sent" }
  | { readonly kind: "running"; readonly record: RequestRecord }
  | { readonly kind: "told"; readonly text: string }
  | { readonly kind: "done"; readonly record: RequestRecord | null }
  | { readonly kind: "failed"; readonly error: AskError };

export function ActDialog(): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const [act, setAct] = useState<Act | null>(null);
  const [by, setBy] = useState("");
  const me = useMe();
  const { view } = useFeed();
  const [why, setWhy] = useState("");
  const [typed, setTyped] = useState("");
  const [progress, setProgress] = useState<Progress>({ kind: "asking" });
  const key = useRef("");

  useEffect(() => {
    open = (next) => {
      key.current = crypto.getRandomValues(new Uint32Array(4)).join("-");
      setAct(next);
      // Not before: the first look into the storage makes the page wait.
      setBy(localStorage.getItem(nameKey) ?? "");
      setWhy("");
      setTyped("");
      setProgress({ kind: "asking" });
    };
  }, []);
  // Once its form is there, which gets the focus.
  useLayoutEffect(() => {
    if (act) dialog.current?.showModal();
  }, [act]);

  const run = async (event: Event) => {
    event.preventDefault();
    if (!act) return;
    if (me === null) localStorage.setItem(nameKey, by);
    // A person who closes the dialog and begins another act must not see the outcome of this one.
    const mine = key.current;
    const isShown = () => key.current === mine;
    const show = (next: Progress) => {
      if (isShown()) setProgress(next);
    };
    show({ kind: "sent" });
    try {
      const answer = await act.run({ by: me?.name ?? by.trim(), why: why.trim(), key: mine });
      if (typeof answer === "string") return show({ kind: "told", text: answer });
      const isWatched = (record: RequestRecord) => {
        show({ kind: "running", record });
        return isShown();
      };
      show({ kind: "done", record: answer && (await followed(answer, isWatched)) });
    } catch (error) {
      show({ kind: "failed", error: error as AskError });
    }
  };

  const mayStart = progress.kind === "asking" || progress.kind === "failed";
  const news = act && mayStart ? newsFor(act, view) : "";
  const isNamed = me !== null || by.trim() !== "";
  const isReady =
    isNamed && (why.trim() !== "" || act?.isReasonNeeded === false) && typed === (act?.typed ?? "");
  return html`<dialog ref=${dialog} aria-labelledby="act-title">
    ${
      act &&
      html`<form onSubmit=${run}>
        <h2 id="act-title">${act.title}</h2>
        <div class="effect">${act.effect}</div>
        ${act.isReasonNeeded !== false && html`<label>Reason <input value=${why} onInput=${(event: InputEvent) => setWhy(textIn(event))} required maxlength="500" autofocus placeholder="for the record" /></label>`}
        ${me === null && html`<label>Your name <input value=${by} onInput=${(event: InputEvent) => setBy(textIn(event))} required maxlength="100" autocomplete="username" /></label>`}
        ${
          act.typed !== undefined &&
          html`<label>Type <b>${act.typed}</b> to confirm <input value=${typed} onInput=${(event: InputEvent) => setTyped(textIn(event))} autocomplete="off" /></label>`
        }
        ${news ? html`<p class="outcome bad" role="alert"><${Mark} tone="warn" /> Nothing was sent: ${news}. Close this, and look again.</p>` : html`<${Outcome} progress=${progress} />`}
        <details><summary>The same as a command</summary><${Command} line=${act.command(why || "...")} /></details>
        <p class="buttons">
          <button type="button" onClick=${() => dialog.current?.close()}>${progress.kind === "asking" ? "Cancel" : "Close"}</button>
          ${mayStart && news === "" && html`<button class="main" disabled=${!isReady}>${act.verb}</button>`}
        </p>
      </form>`
    }
  </dialog>`;
}

function Outcome({ progress }: { readonly progress: Progress }): VNode | null {
  switch (progress.kind) {
    case "asking":
      return null;
    case "sent":
      return html`<p class="outcome" role="status">Sent; waiting for the agent.</p>`;
    case "running":
      return html`<p class="outcome" role="status">Under way${progress.record.detail && `: ${progress.record.detail}`}</p>`;
    case "told":
      return html`<p class="outcome good" role="status"><${Mark} tone="good" /> ${progress.text}</p>`;
    case "failed":
      return html`<p class="outcome bad" role="alert"><${Mark} tone="bad" /> ${progress.error.message}${progress.error.advice && html`<br />${progress.error.advice}`}</p>`;
    case "done": {
      const { record } = progress;
      const isGood = record === null || record.status === "succeeded";
      return html`<p class="outcome ${isGood ? "good" : "bad"}" role="status"><${Mark} tone=${isGood ? "good" : "bad"} /> ${record === null ? "Done" : `${record.status}${record.detail && `: ${record.detail}`}`}</p>`;
    }
    default:
      return progress satisfies never;
  }
}

function textIn(event: InputEvent): string {
  return (event.target as HTMLInputElement).value;
}
