/** Notification targets: the fields, and what they compile to. */
import type { Channel, Notifier } from "../../model/notification.ts";
import {
  byDefault,
  choice,
  list,
  object,
  optional,
  required,
  type ValueOf,
  variant,
} from "../decoding/shape.ts";
import { absolutePath } from "../decoding/units.ts";

const path = (example: string) => ({ kind: "path", example }) as const;
export const url = (example: string) =>
  ({
    kind: "text",
    pattern: "^https?://[^\\s/?#]+[^\\s]*$",
    expected: "an address that begins with http:// or https://",
    example,
  }) as const;
const mailbox = {
  kind: "text",
  pattern: "^([^\\r\\n<>]*<[^\\s@<>]+@[^\\s@<>]+>|[^\\s@<>]+@[^\\s@<>]+)$",
  expected: "a mail address, with or without a name before it",
  example: "on-call@example.com",
} as const;

export const notificationKind = object({
  urgency: byDefault(
    choice("page", "look", "note"),
    "page",
    "Lowest urgency that causes a notification. `page`: customers are affected, or the next fault would affect them. `look`: within working hours. `note`: everything.",
  ),
  to: required(
    variant({
      webhook: object({
        url: required(url("https://hooks.example.com/holdfast"), "Receives each notification as JSON."),
        secretFile: optional(
          path("secrets/webhook"),
          "Secret on the agents' machines that signs the notifications. Absent: they are not signed.",
        ),
      }),
      slack: object({
        urlFile: required(
          path("secrets/slack-url"),
          "File on the agents' machines with the address of an incoming webhook.",
        ),
      }),
      pagerduty: object({
        keyFile: required(
          path("secrets/pagerduty-key"),
          "File on the agents' machines with the integration key (Events API v2).",
        ),
        url: byDefault(
          url("https://events.eu.pagerduty.com"),
          "https://events.pagerduty.com",
          "Where events are sent.",
        ),
        webhookSecretFile: optional(
          path("secrets/pagerduty-webhook"),
          "File on the agents' machines with the secrets of webhook subscriptions, one a line, by which PagerDuty reports that an alert was acknowledged there. Absent: acknowledgements in PagerDuty do not reach Holdfast.",
        ),
      }),
      alertmanager: object({
        url: required(url("http://10.1.0.9:9093"), "Alertmanager, which decides by itself whom to notify."),
      }),
      mail: object({
        server: required(
          {
            kind: "text",
            pattern: "^(smtps?://)?[^\\s/?#@]+/?$",
            expected: "a host and its port, with smtp:// or smtps:// before them",
            example: "smtp://mail.example.com:587",
          },
          "Mail server that relays for the agents.",
        ),
        from: required(mailbox, "Sender."),
        recipients: required(list(mailbox, 1), "Recipients of the mail."),
        user: optional(
          { kind: "text", expected: "a name", example: "holdfast" },
          "Login at the mail server. Absent: none.",
        ),
        passwordFile: optional(
          path("secrets/mail"),
          "File on the agents' machines with the password of `user`.",
        ),
      }),
    }),
    "Where notifications are sent.",
  ),
});

type Spec = ValueOf<typeof notificationKind>;

export function assembleNotifier(name: string, { urgency, to }: Spec, baseDir: string): Notifier {
  return { name, urgency, to: channelOf(to, (file) => absolutePath(baseDir, file)) };
}

function channelOf(to: Spec["to"], at: (file: string) => string): Channel {
  switch (to.kind) {
    case "webhook":
      return { kind: to.kind, url: to.url, ...(to.secretFile !== null && { secretFile: at(to.secretFile) }) };
    case "slack":
      return { kind: to.kind, urlFile: at(to.urlFile) };
    case "pagerduty":
      return {
        kind: to.kind,
        keyFile: at(to.keyFile),
        url: withoutSlash(to.url),
        ...(to.webhookSecretFile !== null && { webhookSecretFile: at(to.webhookSecretFile) }),
      };
    case "alertmanager":
      return { kind: to.kind, url: withoutSlash(to.url) };
    case "mail": {
      const { kind, from, recipients, user, passwordFile } = to;
      const server = to.server.includes("://") ? to.server : `smtp://${to.server}`;
      const login = {
        ...(user !== null && { user }),
        ...(passwordFile !== null && { passwordFile: at(passwordFile) }),
      };
      return { kind, server, from, recipients, ...login };
    }
    default:
      return to satisfies never;
  }
}

function withoutSlash(url: string): string {
  return url.replace(/\/+$/, "");
}
