/** Messages to people about faults: whom they go to, what they say, and the record that keeps them from being sent twice. */
import type { NotifierName, RegionName } from "./id.ts";
import type { WallMs } from "./time.ts";

/** `page`: customers are hurt, or the next fault would hurt them, and a person must act. `look`: within working hours. */
export type Urgency = "page" | "look" | "note";

/** Kind `Notification` of the topology. Secrets are in files on the agents' machines. */
export interface Notifier {
  readonly name: NotifierName;
  /** The least urgent condition that is worth a message. */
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
 * One trouble from its first sign until all has been calm for a while, with all that went wrong meanwhile. Key `alarm`; the next one
 * overwrites it.
 */
export interface AlarmRecord {
  readonly schema: 1;
  readonly id: string;
  readonly openedAt: WallMs;
  /** Condition -> what it says, and when it was over; null: it stands. */
  readonly conditions: Readonly<Record<string, AlarmCondition>>;
  readonly acknowledged: Acknowledgement | null;
  /** The first acknowledgement, if something has joined since that it does not cover. Absent: none has ended. */
  readonly lapsed?: Acknowledgement;
  /** null: it is open. */
  readonly closedAt: WallMs | null;
  /** The last message to each notifier. */
  readonly told: Readonly<Record<NotifierName, ToldNotice>>;
}

export interface Acknowledgement {
  readonly by: string;
  readonly at: WallMs;
}

export interface AlarmCondition {
  readonly urgency: Urgency;
  readonly text: string;
  /** What `text` has become, which stays: PagerDuty knows an alarm by its first title. Absent: the same. */
  readonly latest?: string | undefined;
  readonly since: WallMs;
  readonly until: WallMs | null;
  /** When it became worth a message. Absent: an agent of an earlier version wrote this. */
  readonly joinedAt?: WallMs;
  /** It hurts customers, and was over in between: the times before, and when it came back last. */
  readonly returned?:
    | { readonly at: WallMs; readonly after: readonly (readonly [WallMs, WallMs])[] }
    | undefined;
}

export interface ToldNotice {
  /** Of this alarm to this notifier, from 1: part of the id by which receivers recognise a repetition. */
  readonly number: number;
  readonly about: Notice["about"];
  readonly by: RegionName;
  readonly at: WallMs;
  /** False: it is being sent. */
  readonly isDone: boolean;
  /** Regions that could not deliver it. Absent: none. */
  readonly failedBy?: readonly RegionName[];
  /** As in the notice. */
  readonly alert?: number;
  /** Of an acknowledgement: when the message before it was sent, which said what is wrong. */
  readonly newsAt?: WallMs;
  /** It could not say that customers are served. */
  readonly wasUnserved?: boolean;
}

export interface Notice {
  /** The same for every repetition. */
  readonly id: string;
  readonly alarm: string;
  /** `worse`: something new has joined an open alarm, or customers are served again while it stays open. */
  readonly about: "opened" | "worse" | "acknowledged" | "over";
  readonly urgency: Urgency;
  /** One line. */
  readonly title: string;
  /** Who serves, and what stands or has ended: a line each. */
  readonly lines: readonly string[];
  readonly topology: string;
  readonly region: RegionName;
  readonly at: WallMs;
  /** Where the console is; empty: not known. */
  readonly link: string;
  /** Pages on which its receiver acknowledges it, one a region. Absent: there is nothing to acknowledge. */
  readonly acknowledge?: readonly AlarmLink[];
  /** A trouble that grows is another alert for a pager. This is the newest, counted from 1. Absent: it is the first. */
  readonly alert?: number;
  /** With `worse`, the one form for news of an open alarm: customers are served, so it may be good news. */
  readonly isServed?: true;
}

export interface AlarmLink {
  readonly region: RegionName;
  readonly url: string;
}

/** One condition, for systems that group and repeat by themselves. */
export interface Alert {
  /** CONDITION-1. */
  readonly key: string;
  readonly urgency: Urgency;
  readonly text: string;
  /** What to do; empty: wait, or the text says it. */
  readonly advice: string;
  readonly since: WallMs;
  /** null: it stands. */
  readonly until: WallMs | null;
}
