/** Describes a step for operators: its text, its command, its completion condition and its rollback. */

import { type Action, rules } from "../../../core/auth/rules.ts";
import type { Role } from "../../../core/model/access/users.ts";
import { withoutCredentials } from "../../../core/model/address.ts";
import type {
  Condition,
  ExternalAction,
  PlanStep,
  PlanStepView,
  StepAction,
} from "../../../core/model/plan.ts";
import { describeSpan } from "../../../core/model/primitives/describe.ts";
import { shellWord } from "../../../core/model/primitives/shell-word.ts";

export type StepDescription = Pick<PlanStepView, "text" | "command" | "until" | "undo" | "who">;

/** `why` is the reason that the commands record. */
export function describeStep(
  { act, until, undo }: Pick<PlanStep, "act" | "until" | "undo">,
  why: string,
): StepDescription {
  const words = actWords(act, shellWord(why));
  return {
    ...words,
    ...(until && { until: `${words.until && `${words.until}, and `}${conditionText(until)}` }),
    ...(undo && { undo: outsideCommand(undo) || outsideText(undo) }),
  };
}

function actWords(act: StepAction, reason: string): StepDescription {
  const who = (rule: Action): readonly Role[] => rules[rule].roles;
  switch (act.kind) {
    case "drain":
    case "undrain": {
      const { region, service, percent = 100, version, maintenance } = act;
      const of = service === undefined ? "" : ` --service ${service}`;
      const share = percent === 100 ? "" : `${percent} % of the `;
      const what = `${share}requests${service === undefined ? "" : ` to ${service}`}`;
      const to = version === undefined ? "" : ` --to-version ${version}`;
      const drain = maintenance
        ? `holdfast maintenance ${region} --begin${maintenance.alone ? " --alone" : ""} --reason ${reason}`
        : `holdfast traffic drain ${region}${of}${percent === 100 ? "" : ` --percent ${percent}`}${to} --reason ${reason}`;
      const undrain = maintenance
        ? `holdfast maintenance ${region} --end`
        : `holdfast traffic undrain ${region}${of}`;
      if (version !== undefined)
        return {
          text: `Route ${what} in ${region} to version ${version}`,
          command: drain,
          until: `the edges of ${region} send the requests to that version`,
          undo: undrain,
          who: who("drain"),
        };
      return act.kind === "drain"
        ? {
            text: `Route ${what} out of ${region}`,
            command: drain,
            until: `edges and DNS records send ${share === "" ? "no requests" : "correspondingly fewer requests"} there`,
            undo: undrain,
            who: who("drain"),
          }
        : {
            text: `Route ${what} to ${region} again`,
            command: undrain,
            until: `edges and DNS records send requests to ${region} again`,
            undo: drain,
            who: who("drain"),
          };
    }
    case "switchover": {
      const { dataStore, from, toRegion } = act;
      return {
        text: `Hand ${dataStore} over to ${toRegion ?? "another region"}`,
        command: `holdfast switchover ${dataStore}${toRegion === null ? "" : ` --to ${toRegion}`} --reason ${reason}`,
        until: primaryText(dataStore, toRegion, from),
        undo: `holdfast failback ${dataStore}${from === null ? "" : ` --to ${from}`} --reason ${reason}`,
        who: who("switchover"),
      };
    }
    case "approve":
      return {
        text: `Approve the failover of ${act.dataStore}`,
        command: `holdfast approve ${act.dataStore} --reason ${reason}`,
        until: primaryText(act.dataStore, null, act.from),
        undo: null,
        who: who("approve"),
      };
    case "failback":
      return {
        text: `Give ${act.dataStore} back to ${act.toRegion}`,
        command: `holdfast failback ${act.dataStore} --to ${act.toRegion} --reason ${reason}`,
        until: primaryText(act.dataStore, act.toRegion, null),
        undo: `holdfast switchover ${act.dataStore} --reason ${reason}`,
        who: who("failback"),
      };
    case "degrade": {
      const off = `holdfast traffic degrade ${act.service} --off`;
      return {
        text:
          act.level === 0
            ? `Turn all features of ${act.service} on`
            : `Run ${act.service} at level ${act.level}`,
        command:
          act.level === 0
            ? off
            : `holdfast traffic degrade ${act.service} --level ${act.level} --reason ${reason}`,
        until: `${act.service} is at level ${act.level}`,
        undo: act.level === 0 ? null : off,
        who: who("degrade"),
      };
    }
    case "command":
    case "request":
    case "person":
      return {
        text: outsideText(act),
        command: outsideCommand(act),
        until:
          act.kind === "person"
            ? "an operator confirms it"
            : `it finishes ${act.kind === "command" ? "with exit code 0" : `with status ${act.expectStatus ?? "200 to 299"}`}`,
        undo: null,
        who: who("run-plan"),
      };
    case "approval":
      return {
        text: `Approve: ${act.text}`,
        command: "",
        until: "a user other than the one who started the plan has approved it",
        undo: null,
        who: who("approve"),
      };
    case "wait":
      return {
        text: waitText(act.for),
        command: checkCommand(act.for),
        until: conditionText(act.for),
        undo: null,
        who: who("see"),
      };
    default:
      return act satisfies never;
  }
}

function primaryText(dataStore: string, to: string | null, from: string | null): string {
  return `${to ?? (from === null ? "a region" : `a region other than ${from}`)} has the primary of ${dataStore}, and accepts writes`;
}

function outsideText(act: ExternalAction): string {
  if (act.kind === "person") return act.text;
  if (act.kind === "command")
    return `Run the command ${act.run} on ${act.region === null ? "a host" : `the host of ${act.region}`}`;
  return `Send ${act.method} to ${withoutCredentials(act.url)}`;
}

/** Returns an empty string if the action has no command. */
function outsideCommand(act: ExternalAction): string {
  if (act.kind === "person") return "";
  if (act.kind === "command") return `grep -A 3 ${shellWord(`^${act.run}:`)} /etc/holdfast/commands.yaml`;
  const { url, method, headers, body, tokenFile } = act;
  return [
    `curl -fsS -X ${method}`,
    ...Object.entries(headers).map(([name, value]) => `-H ${shellWord(`${name}: ${value}`)}`),
    ...(tokenFile === null ? [] : [`-H "authorization: Bearer $(cat ${shellWord(tokenFile)})"`]),
    ...(body === null ? [] : [`-d ${shellWord(body)}`]),
    shellWord(withoutCredentials(url)),
  ].join(" ");
}

/**
 * Returns the command with which an operator checks the condition, or an empty string if this host has none.
 */
function checkCommand(condition: Condition): string {
  switch (condition.kind) {
    case "prometheus": {
      const place = `${withoutCredentials(condition.url).replace(/\/+$/, "")}/api/v1/query`;
      return `curl -fsS -G ${shellWord(place)} --data-urlencode ${shellWord(`query=${condition.query}`)}`;
    }
    case "rows":
    case "sound":
      return "";
    default:
      return "holdfast status";
  }
}

function waitText(condition: Condition): string {
  switch (condition.kind) {
    case "led-elsewhere":
      return `Wait until another region has taken ${condition.dataStore} over automatically`;
    case "back":
      return `Wait until ${condition.region} is healthy again`;
    case "served":
      return "Check that customers are served";
    case "rows":
      return `Check the data of ${condition.dataStore}`;
    default:
      return `Wait until ${conditionText(condition)}`;
  }
}

export function conditionText(condition: Condition): string {
  switch (condition.kind) {
    case "led-elsewhere":
      return primaryText(condition.dataStore, null, condition.from);
    case "back":
      return `the agent of ${condition.region} reports, its standbys stream, and its services respond`;
    case "served":
      return "every data store accepts writes, every service answers, and no synthetic check fails";
    case "whole":
      return `every region answers, and none besides ${condition.besides} is drained`;
    case "sound":
      return `the canary version of ${condition.service} in ${condition.region} fails no more often and is no slower than the rest, in ${condition.requests} requests and ${describeSpan(condition.forMs)}`;
    case "journey":
      return `the synthetic check ${condition.name} of ${condition.service} passes`;
    case "copies":
      return `every standby of ${condition.dataStore} streams${condition.lagBytesMax === null ? "" : `, at most ${condition.lagBytesMax} bytes behind`}`;
    case "prometheus": {
      const { query, url, atLeast, atMost } = condition;
      const bounds = [
        atLeast === null ? "" : `at least ${atLeast}`,
        atMost === null ? "" : `at most ${atMost}`,
      ];
      return `${query} is ${bounds.filter((one) => one !== "").join(" and ")} at ${withoutCredentials(url)}`;
    }
    case "rows":
      return `"${condition.query}" gives ${condition.expect} in ${condition.database ?? condition.dataStore}`;
    default:
      return condition satisfies never;
  }
}
