/** Alerts (`AlertRecord`) and notifications (`NotificationMessage`): their receivers, their content, and the state that deduplicates them. */
import type { HostName, NotifierName } from "./id.ts";
import type { WallMs } from "./time.ts";

/** `page`: clients are affected, or the next fault would affect them, and an operator must act. `look`: act within working hours. */
export type Urgency = "page" | "look" | "note";

/** Kind `Notification` of the topology. Secrets are in files on the agents' machines. */
export interface Notifier {
  readonly name: NotifierName;
  /** The lowest urgency that triggers a notification. */
  readonly urgency: Urgency;
  readonly to: Channel;
}

export type Channel =
  | { readonly kind: "webhook"; readonly url: string; readonly secretFile?: string }
  | { readonly kind: "slack"; readonly urlFile: string }
  | {
      readonly kind: "pagerduty";
      readonly keyFile: string;
      readonly url: string;
      readonly webhookSecretFile?: string;
    }
  | { readonly kind: "alertmanager"; readonly url: string }
  | {
      readonly kind: "mail";
      /** `smtp://relay.example.com:587`, `smtps://...` */
      readonly server: string;
      readonly from: string;
      readonly recipients: readonly string[];
      readonly user?: string;
      readonly passwordFile?: string;
    };

/**
 * One alert, which groups all conditions from the first symptom until the system has been healthy for a while. It is stored
 * under the key `alarm`, and the next alert overwrites it.
 */
export interface AlertRecord {
  readonly schema: 1;
  readonly id: string;
  readonly openedAt: WallMs;
  /** When the first condition began. It is set once a later occurrence has replaced that condition. */
  readonly beganAt?: WallMs;
  /** When the alert before this one was resolved. */
  readonly previousClosedAt?: WallMs;
  /** The alert's conditions by key. `until` is null while a condition is active. */
  readonly conditions: Readonly<Record<string, AlertCondition>>;
  readonly acknowledged: Acknowledgement | null;
  /** The first acknowledgement, if a later condition has invalidated it. */
  readonly lapsed?: Acknowledgement;
  /** When the alert was closed, or null while it is open. */
  readonly closedAt: WallMs | null;
  /** The last notification to each notifier. */
  readonly told: Readonly<Record<NotifierName, SentNotification>>;
}

export interface Acknowledgement {
  readonly by: string;
  readonly at: WallMs;
}

export interface AlertCondition {
  readonly urgency: Urgency;
  readonly text: string;
  /** The current text, if it differs. `text` never changes, because PagerDuty identifies an alert by its first title. */
  readonly latest?: string | undefined;
  readonly since: WallMs;
  readonly until: WallMs | null;
  /** When the condition first warranted a notification. Absent from older agents. */
  readonly joinedAt?: WallMs;
  /** For a recurring condition that affects clients: when it last returned, and its earlier periods. */
  readonly returned?:
    | { readonly at: WallMs; readonly after: readonly (readonly [WallMs, WallMs])[] }
    | undefined;
}

export interface SentNotification {
  /** Counts this alert's notifications to this notifier, from 1. It is part of the ID by which receivers deduplicate. */
  readonly number: number;
  readonly about: NotificationMessage["about"];
  readonly by: HostName;
  readonly at: WallMs;
  /** This is false while the notification is being sent. */
  readonly isDone: boolean;
  /** The regions that could not deliver the notification, if any. */
  readonly failedBy?: readonly HostName[];
  /** See `NotificationMessage.alert`. */
  readonly alert?: number;
  /** For an acknowledgement: when the preceding notification about the problem was sent. */
  readonly newsAt?: WallMs;
  /** Whether the notification was unable to confirm that clients are served. */
  readonly wasUnserved?: boolean;
}

export interface NotificationMessage {
  /** Stays the same across retries. */
  readonly id: string;
  readonly alarm: string;
  /** `worse`: an open alert has a new condition, or clients are served again while it stays open. */
  readonly about: "opened" | "worse" | "acknowledged" | "over";
  readonly urgency: Urgency;
  /** One line. */
  readonly title: string;
  /** The serving regions, and one line per active or resolved condition. */
  readonly lines: readonly string[];
  readonly topology: string;
  readonly region: HostName;
  readonly at: WallMs;
  /** The console's URL, or empty if unknown. */
  readonly link: string;
  /** The manual's entry for each problem that pages. Absent if there is none, or the console's URL is unknown. */
  readonly manual?: readonly ManualLink[];
  /** One acknowledgement link per region. Absent if there is nothing to acknowledge. */
  readonly acknowledge?: readonly AlertLink[];
  /** An alert that worsens pages again. This numbers those pages from 1, and is absent for the first. */
  readonly alert?: number;
  /** With `worse`, which covers all updates of an open alert: clients are served, so the update may be good news. */
  readonly isServed?: true;
}

export interface AlertLink {
  readonly region: HostName;
  readonly url: string;
}

export interface ManualLink {
  readonly entry: string;
  readonly url: string;
}

/** One condition, for systems such as Alertmanager that group and repeat alerts themselves. */
export interface Alert {
  /** The key of the underlying diagnostic (CONDITION-1). */
  readonly key: string;
  readonly urgency: Urgency;
  readonly text: string;
  /** What the operator should do. The string is empty if the operator should wait, or if the text already names the action. */
  readonly advice: string;
  /** The URL of its entry in the manual, if it has one. */
  readonly runbook?: string;
  readonly since: WallMs;
  /** Null while the condition is active. */
  readonly until: WallMs | null;
}
