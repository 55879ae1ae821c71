/** Port to notification channels, such as mail, chat and pagers. */

import type { Alert, AlertRecord, NotificationMessage } from "../core/model/notification.ts";
import type { WallMs } from "../core/model/time.ts";

export type SendOutcome =
  | { readonly kind: "sent" }
  /**
   * The notification may still have arrived, so retry with the same one. `isPartly` means that some
   * recipients have it; a retry does not send it to them again.
   */
  | { readonly kind: "failed"; readonly because: string; readonly isPartly?: boolean };

export interface NotificationSender {
  /** Never rejects. Receivers deduplicate notifications by ID. */
  send(notice: NotificationMessage, signal: AbortSignal): Promise<SendOutcome>;
  /** Verifies and parses a webhook from the channel's service. Not set if the service sends none. */
  parseWebhook?(webhook: IncomingWebhook): SinkFeedback;
}

export interface IncomingWebhook {
  readonly body: string;
  readonly headers: Headers;
  readonly topology: string;
  /** The open alert, if any. */
  readonly alarm: AlertRecord | null;
}

export type SinkFeedback =
  /** `by` is the user's name at the service, or "" if unknown. */
  | { readonly kind: "acknowledged"; readonly by: string }
  | { readonly kind: "nothing-to-do" }
  | { readonly kind: "refused"; readonly because: string };

export interface AlertSink {
  /**
   * Posts all firing and recently resolved alerts. Called repeatedly while any alert fires. Never rejects.
   */
  post(alerts: readonly Alert[], context: AlertContext, signal: AbortSignal): Promise<SendOutcome>;
}

export interface AlertContext {
  readonly topology: string;
  readonly servedBy: string;
  readonly link: string;
  readonly at: WallMs;
}

/**
 * An opened notifier. It either notifies users directly, or posts alerts to a system such as Alertmanager.
 */
export type OpenChannel =
  | { readonly kind: "messenger"; readonly messenger: NotificationSender }
  | { readonly kind: "alerts"; readonly sink: AlertSink };
