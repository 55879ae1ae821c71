/** Delivers notifications and alerts, and remembers the notifiers that cannot be reached. */

import type { HostName, NotifierName } from "../../core/model/id.ts";
import type { Alert, AlertRecord, NotificationMessage, Notifier } from "../../core/model/notification.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { InstantMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { type AlertStep, markedFailed, markedSent, sendWithinMs } from "../../core/review/alert.ts";
import type { AlertFacts } from "../../core/review/alert-text.ts";
import { manualLink, ranks } from "../../core/review/alert-text.ts";
import type { OpenChannel } from "../../ports/messenger.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { sleep } from "../../runtime/waiting.ts";
import { alertsToPost } from "./decisions.ts";
import { consoleLink } from "./links.ts";

const firstRetryMs = 1_000;
/**
 * A mail server that accepts a message for only some recipients accepts the others later, often after five
 * minutes.
 */
const [restWithinMs, restEveryMs] = [3_600_000, 60_000];

/** `note` saves the outcome of a delivery in the alert's record. */
export function createDelivery(
  { clock, log, signal }: Runtime,
  topology: Topology,
  host: HostName,
  channels: ReadonlyMap<NotifierName, OpenChannel>,
  note: (alarm: string, change: (record: AlertRecord) => AlertRecord | null) => Promise<void>,
) {
  const { notifiers = [] } = topology;
  const broken = new Map<string, string>();
  /** Maps each notifier to the ID of the notification being sent. */
  const sending = new Map<string, string>();
  let posted: { readonly at: InstantMs; readonly alerts: readonly Alert[] } = { at: 0, alerts: [] };
  let isPosting = false;

  const contextOf = (view: StatusView) => ({
    topology: topology.name,
    servedBy: view.servedBy,
    link: consoleLink(view),
    at: clock.wall(),
  });

  /**
   * Retries until the notification is delivered or superseded. It also stops when another agent may have
   * taken over, unless delivery was partial.
   */
  const send = async (notifier: Notifier, notice: NotificationMessage, number: number): Promise<void> => {
    const channel = channels.get(notifier.name);
    if (channel?.kind !== "messenger" || sending.get(notifier.name) === notice.id) return;
    sending.set(notifier.name, notice.id);
    const isNewest = () => sending.get(notifier.name) === notice.id;
    const startedAt = clock.now();
    let giveUpAt = startedAt + sendWithinMs - 2_000;
    const sent = () => note(notice.alarm, (record) => markedSent(record, notifier.name, number));
    try {
      for (
        let waitMs = firstRetryMs;
        !signal.aborted && isNewest();
        waitMs = Math.min(2 * waitMs, restEveryMs)
      ) {
        const outcome = await channel.messenger.send(notice, signal);
        if (outcome.kind === "sent") {
          if (broken.delete(notifier.name)) log("info", `notifications reach ${notifier.name} again`);
          return void (await sent());
        }
        if (broken.get(notifier.name) === undefined)
          log("alarm", `a notification to ${notifier.name} was not delivered`, { because: outcome.because });
        broken.set(notifier.name, outcome.because);
        if (outcome.isPartly) {
          giveUpAt = startedAt + restWithinMs;
          await sent();
        }
        if (clock.now() + waitMs >= giveUpAt)
          return void (await note(notice.alarm, (record) =>
            markedFailed(record, notifier.name, number, host),
          ));
        await sleep(clock, waitMs, signal);
      }
    } finally {
      if (isNewest()) sending.delete(notifier.name);
    }
  };

  const sendAll = ({ record, due }: AlertStep): void => {
    for (const { notifier, notice } of due)
      void send(notifier, notice, record?.told[notifier.name]?.number ?? 0);
  };

  const post = async (view: StatusView, active: AlertFacts["activeConditions"]): Promise<void> => {
    const before = posted;
    const alerts = alertsToPost(before.alerts, clock.now() - before.at, active, clock.wall());
    if (isPosting || alerts === null) return;
    posted = { at: clock.now(), alerts };
    isPosting = true;
    const linked = alerts.map((alert) => {
      const [code = ""] = alert.key.split("/");
      // An entry describes the page, and would mislead about a warning with the same code.
      const manual = alert.urgency === "page" ? manualLink(consoleLink(view), code) : null;
      return manual === null ? alert : { ...alert, runbook: manual.url };
    });
    await Promise.all(
      notifiers.map(async ({ name, urgency: least }) => {
        const channel = channels.get(name);
        const wanted = linked.filter(({ urgency }) => ranks[least] <= ranks[urgency]);
        if (channel?.kind !== "alerts" || wanted.length === 0) return;
        const outcome = await channel.sink.post(wanted, contextOf(view), signal);
        if (outcome.kind === "sent") return void broken.delete(name);
        broken.set(name, outcome.because);
        // The next round tries again.
        posted = before;
      }),
    );
    isPosting = false;
  };

  const test = async (name: string, by: string, view: StatusView, within: AbortSignal) => {
    const channel = channels.get(name);
    if (!channel) return null;
    const { servedBy, ...context } = contextOf(view);
    const { at } = context;
    const title = `${topology.name}: a test notification that ${by} asked for`;
    const alert: Alert = { key: "test", urgency: "note", text: title, advice: "", since: at, until: at + 1 };
    const lines = servedBy === "" ? [] : [servedBy];
    const notice = { ...context, alarm: `try-${at}`, urgency: "note", title, lines, region: host } as const;
    const kind = notifiers.find((notifier) => notifier.name === name)?.to.kind;
    // A pager opens an alert with the first notification, and must not keep it.
    const needsOne = channel.kind === "alerts" || kind === "mail" || kind === "slack";
    for (const about of needsOne ? (["opened"] as const) : (["opened", "over"] as const)) {
      const outcome = await (channel.kind === "alerts"
        ? channel.sink.post([alert], { ...context, servedBy }, within)
        : channel.messenger.send({ id: `${notice.alarm}-${name}-${about}`, about, ...notice }, within));
      if (outcome.kind === "failed") return outcome.because;
    }
    broken.delete(name);
    return "";
  };

  /** Another agent has reached a notifier. While a notice is being sent from here, some of its recipients still lack it. */
  const receive = ({ told }: AlertRecord) => {
    for (const [name, { isDone }] of Object.entries(told))
      if (isDone && !sending.has(name)) broken.delete(name);
  };

  return { broken, sendAll, post, test, receive };
}
