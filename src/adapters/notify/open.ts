/** Creates the sender for a notifier in the topology. */
import type { Channel } from "../../core/model/notification.ts";
import type { OpenChannel } from "../../ports/messenger.ts";
import { openAlertmanager } from "./alertmanager.ts";
import { openMail } from "./mail.ts";
import { openPagerduty } from "./pagerduty.ts";
import { openSlack } from "./slack.ts";
import { openWebhook } from "./webhook.ts";

export function openChannel(channel: Channel): OpenChannel {
  switch (channel.kind) {
    case "webhook":
      return { kind: "messenger", messenger: openWebhook(channel) };
    case "slack":
      return { kind: "messenger", messenger: openSlack(channel) };
    case "pagerduty":
      return { kind: "messenger", messenger: openPagerduty(channel) };
    case "mail":
      return { kind: "messenger", messenger: openMail(channel) };
    case "alertmanager":
      return { kind: "alerts", sink: openAlertmanager(channel) };
    default:
      return channel satisfies never;
  }
}
