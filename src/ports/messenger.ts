/** Port to the channels that tell people of faults: mail, chat, a pager. */

import type { Alert, AlertRecord, NotificationMessage } from "../core/model/notification.ts";
import type { WallMs } from "../core/model/time.ts";

export type SendOutcome =
  | { readonly kind: "sent" }
  /** It may have arrived all the same: send the same notice again. `isPartly`: some of its people have it, and get it only once. */
  | { readonly kind: "failed"; readonly because: string; readonly isPartly?: boolean };

export interface Messenger {
  /** Never rejects. Receivers that know the notice's id already show it once. */
  send(notice: NotificationMessage, signal: AbortSignal): Promise<SendOutcome>;
  /** Judges what its service posts to an agent. Absent: it posts nothing. */
  hear?(posted: Posted): SinkFeedback;
}

export interface Posted {
  readonly body: string;
  readonly headers: Headers;
  readonly topology: string;
  /** The open one; null: there is none. */
  readonly alarm: AlertRecord | null;
}

export type SinkFeedback =
  /** `by`: the name that the service knows; empty: none. */
  | { readonly kind: "acknowledged"; readonly by: string }
  | { readonly kind: "nothing-to-do" }
  | { readonly kind: "refused"; readonly because: string };

export interface AlertSink {
  /** All that stands, and what has just ended. Repeated while anything stands. Never rejects. */
  post(alerts: readonly Alert[], about: AlertContext, signal: AbortSignal): Promise<SendOutcome>;
}

export interface AlertContext {
  readonly topology: string;
  readonly servedBy: string;
  readonly link: string;
  readonly at: WallMs;
}

/** What a notifier of the topology became: messages for people, or alerts for a system that tells them. */
export type OpenChannel =
  | { readonly kind: "messenger"; readonly messenger: Messenger }
  | { readonly kind: "alerts"; readonly sink: AlertSink };
