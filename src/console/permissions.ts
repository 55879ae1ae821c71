/** Tells before a dialog opens what the agent would refuse, by the agent's own rules. */
import { type Action, authorizeAction } from "../core/auth/rules.ts";
import type { Subject } from "../core/model/access/users.ts";
import type { Feed } from "./feed.ts";

export interface Permission extends Subject {
  readonly rule: Action;
}

/** Returns an empty string if the user may act, also with a second user's confirmation. */
export function refusalOf({ me }: Feed, { rule, ...on }: Permission): string {
  if (me === null) return "";
  const { name, how, role, services, regions, may } = me;
  // The status does not say which services use a data store, so the agent alone checks that.
  const actor = { name, how, grant: { role, services: on.dataStore === undefined ? services : [], regions } };
  const sharedToken = may.includes(rule) ? "admin" : "processes";
  const authorization = authorizeAction(actor, rule, on, sharedToken, []);
  return authorization.kind === "refused" ? `Not allowed by ${authorization.because}` : "";
}
