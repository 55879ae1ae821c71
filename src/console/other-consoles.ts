/** The consoles of the other regions: what to open when this agent is silent. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { StatusView } from "../core/model/status.ts";
import { token } from "./api-client.ts";
import { Command, useSeconds } from "./components.ts";
import { html } from "./html.ts";

interface Place {
  readonly name: string;
  /** Address of its agent. */
  readonly agent: string;
}

/** What this browser heard last: an agent that is silent from the start cannot name the others. */
const placesKey = "holdfast-regions";

export function consolesIn({ regions, region }: StatusView): readonly Place[] {
  const livingFirst = regions.toSorted((a, b) => Number(b.agentAlive) - Number(a.agentAlive));
  return livingFirst.flatMap(({ name, agent }) => (name !== region && agent ? [{ name, agent }] : []));
}

export function storeConsoles(view: StatusView): void {
  const text = JSON.stringify(consolesIn(view));
  if (localStorage.getItem(placesKey) !== text) localStorage.setItem(placesKey, text);
}

function keptPlaces(): readonly Place[] {
  return JSON.parse(localStorage.getItem(placesKey) ?? "[]") as readonly Place[];
}

/**
 * `withToken`: only where the agent has just named the addresses. Old ones may belong to a third party by
 * now.
 */
export function OtherConsoles(props: {
  readonly places: readonly Place[];
  readonly withToken: boolean;
}): VNode {
  const rest = props.withToken && token() !== "" ? `&token=${encodeURIComponent(token())}` : "";
  return html`Open the console of another region: ${props.places.map(
    ({ name, agent }) => html`<a key=${name} href=${`${agent}/console/#/now${rest}`}>${name}</a> `,
  )}`;
}

/** Shown until the agent responds. `problem` says why it has not, and is empty while it still may. */
export function Waiting(props: { readonly isLoggingIn: boolean; readonly problem: string }): VNode {
  const { isLoggingIn, problem } = props;
  useSeconds();
  const [since] = useState(() => performance.now());
  const seconds = Math.floor((performance.now() - since) / 1_000);
  // Delayed, because the first access to browser storage blocks the page.
  const places = seconds > 0 ? keptPlaces() : [];
  return html`<section aria-label="Waiting">
    <h1>Asking the agent at ${location.host}\u2026</h1>
    ${isLoggingIn && html`<p>It checks your login with the identity provider.</p>`}
    ${
      seconds > 0 &&
      html`<p class="warn-text">No answer for ${seconds} s.</p>
        ${problem && html`<p class="bad" role="alert">${problem}</p>`}
        ${places.length > 0 && html`<p><${OtherConsoles} places=${places} withToken=${false} /></p>`}
        <p class="quiet">This prints the address of another region's console, with your token in it:</p>
        <${Command} line=${`holdfast console --agent ${places[0]?.name ?? "REGION"}`} />`
    }
  </section>`;
}
