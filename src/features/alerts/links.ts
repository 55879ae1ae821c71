/**
 * Links that let a recipient acknowledge an alert without logging in. Every agent serves them, so another
 * region's link works after the sender's region has failed.
 *
 * A link names the alert and the notifier, and is signed with the agents' shared token. It permits nothing
 * else.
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
  /** Returns one link for each live agent. */
  of(linked: LinkedAlert, view: StatusView): readonly AlertLink[];
  /** Returns null if the path is not an alert link, or is forged. */
  read(path: string): LinkedAlert | null;
}

const start = "/alarm/";
const sealDigits = 32;

/** The first of `tokens` signs new links, and all are accepted. */
export function createAlertLinks(
  topology: string,
  tokens: () => readonly string[],
  trust = { isRequired: false },
): AlertLinks {
  const sealOf = ({ alarm, notifier }: LinkedAlert, token: string) =>
    createHmac("sha256", token)
      .update(`acknowledge\n${topology}\n${alarm}\n${notifier}`)
      .digest("hex")
      .slice(0, sealDigits);
  return {
    of(linked, view) {
      const seal = sealOf(linked, tokens()[0] ?? "");
      // With TLS, an agent refuses a POST in plain text.
      const urlAt = (agent: string) =>
        `${trust.isRequired ? agent.replace("http:", "https:") : agent}${start}${linked.alarm}/${linked.notifier}/${seal}`;
      return hostViews(view).flatMap(({ name, agent, agentAlive, isGone }) =>
        agent !== undefined && (name === hostOf(view) || (agentAlive && !isGone))
          ? [{ region: name, url: urlAt(agent) }]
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
