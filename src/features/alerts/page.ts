/**
 * The page that a notification links to. It shows the alert and a button to acknowledge it. A GET changes
 * nothing, because mail clients prefetch links. Paging services post their webhooks to `/alarm/NOTIFIER`.
 */

import type { NotifierName } from "../../core/model/id.ts";
import type { AlertRecord } from "../../core/model/notification.ts";
import { withoutCommand } from "../../core/model/primitives/describe.ts";
import type { StatusView } from "../../core/model/status.ts";
import { resolvedIn } from "../../core/review/alert-text.ts";
import { escaped } from "../../host/html.ts";
import type { AuditNote } from "../../ports/audit.ts";
import type { Clock } from "../../ports/clock.ts";
import type { OpenChannel } from "../../ports/messenger.ts";
import type { Alerting } from "./controller.ts";
import type { AlertLinks } from "./links.ts";

interface Options {
  readonly clock: Clock;
  readonly links: AlertLinks;
  readonly notifying: () => Pick<Alerting, "last" | "acknowledge">;
  readonly topology: string;
  readonly channels: ReadonlyMap<NotifierName, OpenChannel>;
  readonly view: () => StatusView;
  /** Writes an entry to the audit log. */
  readonly note: (note: AuditNote) => Promise<void>;
}

const takenWithinMs = 2_500;
const nameMax = 100;

/** Returns a handler, which resolves with null for requests to other pages. */
export function createAlertPage({ clock, links, notifying, topology, channels, view, note }: Options) {
  const linesOf = ({ conditions }: AlertRecord): readonly string[] => {
    const now = view();
    const isOver = resolvedIn(now);
    const lines = Object.entries(conditions).flatMap(([key, { text, latest = text, until }]) => {
      if (until === null) return [latest];
      return isOver(key) ? [`over: ${withoutCommand(text)}`] : [];
    });
    return [now.servedBy, ...lines];
  };
  /** Resolves with an error message, or "" on success. `name` comes from the form or the webhook. */
  const acknowledge = async (alert: string, notifier: NotifierName, name: string, { signal }: Request) => {
    const by = name === "" ? notifier : `${name} (${notifier})`;
    const within = clock.timeout(takenWithinMs, signal);
    const because = await notifying().acknowledge(by, within);
    if (because !== "") return because;
    // DOOR-2: the link proves who received the notification, not who opened it.
    const evidence = { rule: "acknowledge", link: alert, ...(name !== "" && { says: name }) };
    const act = { act: "acknowledge", on: "", outcome: "done", why: "", epoch: 0 } as const;
    await note({ ...act, who: notifier, how: "shared-token", evidence });
    return "";
  };
  /** Handles a paging service's webhook. Resolves with null if the request is not one. */
  const handleWebhook = async (request: Request, notifier: NotifierName): Promise<Response | null> => {
    const channel = channels.get(notifier);
    if (request.method !== "POST" || channel?.kind !== "messenger" || !channel.messenger.parseWebhook)
      return null;
    const last = notifying().last();
    const alert = last?.closedAt === null ? last : null;
    const { headers } = request;
    const webhook = channel.messenger.parseWebhook({
      body: await request.text(),
      headers,
      topology,
      alarm: alert,
    });
    if (webhook.kind === "refused") return new Response(`${webhook.because}\n`, { status: 403 });
    if (webhook.kind === "acknowledged" && alert?.acknowledged === null) {
      const because = await acknowledge(alert.id, notifier, webhook.by.slice(0, nameMax), request);
      // The paging service retries the webhook.
      if (because !== "") return new Response(`${because}\n`, { status: 503 });
    }
    return new Response(null, { status: 204 });
  };
  return async (request: Request): Promise<Response | null> => {
    const { pathname } = new URL(request.url);
    if (!pathname.startsWith("/alarm/")) return null;
    const response = await handleWebhook(request, pathname.slice("/alarm/".length));
    if (response) return response;
    const linked = links.read(pathname);
    if (linked === null) return page(404, "This link is not valid", []);
    const alert = notifying().last();
    // While the control store is unavailable, only the region that sent the notification knows the alert.
    if (alert?.id !== linked.alarm)
      return page(410, "This alert is not open in this region", [
        "The alert is closed, or has not reached this region: open the link of another region.",
      ]);
    if (alert.closedAt !== null)
      return page(410, "This alert is closed", ["There is nothing left to acknowledge."]);
    if (request.method === "POST" && alert.acknowledged === null) {
      const form = new URLSearchParams(await request.text());
      const name = (form.get("name") ?? "").trim().slice(0, nameMax);
      const because = await acknowledge(alert.id, linked.notifier, name, request);
      if (because !== "") return page(503, "Not acknowledged yet", [because, ...linesOf(alert)], true);
    }
    const by = notifying().last()?.acknowledged?.by;
    if (by !== undefined) return page(200, `Acknowledged by ${by}`, linesOf(alert));
    return page(200, "Will you handle this alert?", linesOf(alert), true);
  };
}

const style =
  "body{font:1.1rem/1.5 system-ui,sans-serif;max-width:34rem;margin:2rem auto;padding:0 1rem;color-scheme:light dark}" +
  "input,button{font:inherit;padding:.6rem;margin:.3rem 0;width:100%;box-sizing:border-box}";

function page(status: number, title: string, lines: readonly string[], showsForm = false): Response {
  const form = `<form method="post"><label>Your name (may stay empty) <input name="name" maxlength="${nameMax}" autocomplete="name"></label>
<button>Acknowledge</button></form>`;
  const body = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escaped(title)}</title><style>${style}</style></head>
<body><h1>${escaped(title)}</h1>
<ul>${lines.map((line) => `<li>${escaped(line)}</li>`).join("")}</ul>
${showsForm ? form : ""}<p><a href="/console/#/now">Open the console</a></p></body></html>
`;
  return new Response(body, {
    status,
    headers: {
      "content-type": "text/html; charset=utf-8",
      "content-security-policy":
        "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
      "referrer-policy": "no-referrer",
      "cache-control": "no-store",
    },
  });
}
