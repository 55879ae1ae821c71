/**
 * Links with which a receiver of a message acknowledges its alarm, without logging in. Each agent serves them, so one of another region
 * works when the region is gone that sent the message.
 *
 * A link names the alarm and the receiver, and is sealed with the token that all agents share. It can do nothing else.
 */

import { createHmac, timingSafeEqual } from "node:crypto";
import { hostOf } from "../../core/model/hosts.ts";
import type { NotifierName } from "../../core/model/id.ts";
import type { AlertLink } from "../../core/model/notification.ts";
import type { StatusView } from "../../core/model/status.ts";
import { hostViews } from "../../core/model/status.ts";

export interface LinkedAlert {
  readonly alarm: string;
  readonly notifier: NotifierName;
}

export interface AlertLinks {
  /** One for each agent that is alive. */
  of(linked: LinkedAlert, view: StatusView): readonly AlertLink[];
  /** null: this path is none, or is forged. */
  read(path: string): LinkedAlert | null;
}

const start = "/alarm/";
const sealDigits = 32;

/** `tokens`: the first seals, all are accepted. */
export function createAlertLinks(topology: string, tokens: () => readonly string[]): AlertLinks {
  const sealOf = ({ alarm, notifier }: LinkedAlert, token: string) =>
    createHmac("sha256", token)
      .update(`acknowledge\n${topology}\n${alarm}\n${notifier}`)
      .digest("hex")
      .slice(0, sealDigits);
  return {
    of(linked, view) {
      const seal = sealOf(linked, tokens()[0] ?? "");
      return hostViews(view).flatMap(({ name, agent, agentAlive, isGone }) =>
        agent !== undefined && (name === hostOf(view) || (agentAlive && !isGone))
          ? [{ region: name, url: `${agent}${start}${linked.alarm}/${linked.notifier}/${seal}` }]
          : [],
      );
    },
    read(path) {
      const [, alert = "", notifier = "", seal = ""] =
        /^\/alarm\/([\w.-]+)\/([\w.-]+)\/([0-9a-f]{32})$/.exec(path) ?? [];
      const given = Buffer.from(seal);
      const isOurs = tokens().some((token) => {
        const own = Buffer.from(sealOf({ alarm: alert, notifier }, token));
        return own.length === given.length && timingSafeEqual(own, given);
      });
      return isOurs ? { alarm: alert, notifier } : null;
    },
  };
}

export function consoleLink(view: StatusView): string {
  const agent = hostViews(view).find(({ name }) => name === hostOf(view))?.agent;
  return agent === undefined ? "" : `${agent}/console/#/now`;
}
