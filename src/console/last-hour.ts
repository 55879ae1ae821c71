/** The last hour's events, newest first. The consequences of a region's failure share one line. */
import type { VNode } from "preact";
import type { Urgency } from "../core/model/notification.ts";
import { withoutCommand } from "../core/model/primitives/describe.ts";
import type { RecentView } from "../core/model/review/recent.ts";
import { groupChanges } from "../core/review/causes.ts";
import { Ago, Card, StatusIcon, type Tone, useTruncatedList } from "./components.ts";
import { html } from "./html.ts";
import { memo } from "./memo.ts";

export const tones: Readonly<Record<Urgency, Tone>> = { page: "bad", look: "warn", note: "quiet" };

export const LastHour = memo(function Changes({ recent }: { readonly recent: RecentView | null }): VNode {
  // A fault appears only after it has persisted, but with its start time.
  const changes = groupChanges(recent?.changes ?? [])
    .toReversed()
    .toSorted((a, b) => b.at - a.at);
  const [shown, more] = useTruncatedList(changes);
  return html`<${Card} title="The last hour">
    ${
      changes.length === 0
        ? html`<p class="quiet">No entry${recent && html` since <${Ago} at=${recent.since} />`}.</p>`
        : html`<ol class="changes">${shown.map(
            ({ at, kind, key, urgency, text }) =>
              html`<li key=${`${at} ${key} ${kind}`}><span class="age"><${Ago} at=${at} /></span>
                <${StatusIcon} tone=${kind === "ended" ? "good" : tones[urgency]} title=${kind} />
                <span>${kind === "ended" ? html`<span class="quiet">over: </span><s>${withoutCommand(text)}</s>` : withoutCommand(text)}</span></li>`,
          )}</ol>`
    }
    ${more}
  <//>`;
});
